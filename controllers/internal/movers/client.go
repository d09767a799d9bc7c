package movers

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

const (
	statusTimeout = 2 * time.Second
	maxStatus     = 1 << 20
)

// direct ignores proxies in the environment: it connects only to pods.
var direct = &http.Client{Timeout: statusTimeout, Transport: &http.Transport{DisableKeepAlives: true}}

// Client starts, asks and removes movers.
type Client struct {
	Client   client.Client
	API      client.Reader // past the cache
	Settings resources.Settings
	// HTTP asks movers for their status. Nil: a direct connection.
	HTTP *http.Client
}

// Start creates the Secrets and the pod of a mover. It is no error if the pod exists.
func (c Client) Start(ctx context.Context, m resources.Mover) error {
	if err := c.Prepare(ctx, m); err != nil {
		return err
	}
	if err := c.Client.Create(ctx, c.Settings.MoverPod(m)); client.IgnoreAlreadyExists(err) != nil {
		return fmt.Errorf("create pod %s: %w", m.Name, err)
	}
	return nil
}

// Prepare creates or updates the Secrets that a mover mounts. It does not read those of the store.
func (c Client) Prepare(ctx context.Context, m resources.Mover) error {
	_, err := c.secret(ctx, resources.SeedSecretName)
	if apierrors.IsNotFound(err) {
		err = client.IgnoreAlreadyExists(c.Client.Create(ctx, c.Settings.SeedSecret(peer.NewKey())))
	}
	if err != nil {
		return fmt.Errorf("create Secret %s: %w", resources.SeedSecretName, err)
	}
	for _, volume := range m.Sources {
		if err := c.updateReaderKey(ctx, volume); err != nil {
			return fmt.Errorf("create Secret %s: %w", resources.ReaderSecretName(volume), err)
		}
	}
	return nil
}

func (c Client) secret(ctx context.Context, name string) (*corev1.Secret, error) {
	secret := new(corev1.Secret)
	return secret, c.API.Get(ctx, client.ObjectKey{Namespace: c.Settings.Namespace, Name: name}, secret)
}

func (c Client) updateReaderKey(ctx context.Context, volume string) error {
	var v v1alpha1.Volume
	if err := c.Client.Get(ctx, client.ObjectKey{Name: volume}, &v); err != nil {
		return err
	}
	peers, err := c.secret(ctx, v1alpha1.PeerSecretName(volume))
	if err != nil {
		return err
	}
	key, err := peer.SnapshotKey(peers.Data[peer.KeyFile])
	if err != nil {
		return fmt.Errorf("read Secret %s: %w", peers.Name, err)
	}
	want := c.Settings.ReaderSecret(&v, key)
	switch have, err := c.secret(ctx, want.Name); {
	case apierrors.IsNotFound(err):
		return client.IgnoreAlreadyExists(c.Client.Create(ctx, want))
	case err != nil || string(have.Data[peer.SourceFile]) == key:
		return err
	default:
		have.Data, have.OwnerReferences = want.Data, want.OwnerReferences
		return c.Client.Update(ctx, have)
	}
}

// Remove deletes a mover's pod, and forces that once it is Stuck.
func (c Client) Remove(ctx context.Context, pod *corev1.Pod) error {
	options := []client.DeleteOption{client.Preconditions{UID: &pod.UID}}
	switch {
	case Stuck(pod, time.Now()):
		options = append(options, client.GracePeriodSeconds(0))
	case pod.DeletionTimestamp != nil:
		return nil
	}
	if err := c.Client.Delete(ctx, pod, options...); err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
		return fmt.Errorf("delete pod %s: %w", pod.Name, err)
	}
	return nil
}

// Status reads what a running mover has last published into a pointer. It takes at most two seconds.
func (c Client) Status(ctx context.Context, pod *corev1.Pod, into any) error {
	if pod.Status.PodIP == "" {
		return fmt.Errorf("pod %s has no address yet", pod.Name)
	}
	url := "http://" + net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(v1alpha1.PortHealth)) + mover.StatusPath
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	if c.HTTP == nil {
		c.HTTP = direct
	}
	answer, err := c.HTTP.Do(request)
	if err != nil {
		return fmt.Errorf("ask pod %s: %w", pod.Name, err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("ask pod %s: %s", pod.Name, answer.Status)
	}
	return json.NewDecoder(io.LimitReader(answer.Body, maxStatus)).Decode(into)
}
