// Package samba runs Samba's smbd next to the NFS server of a share.
//
//	what happens                                 then
//	-------------------------------------------  ---------------------------------------------------
//	NFS does not serve, or is in its grace time  No smbd runs: it could take a lock before its owner
//	                                             reclaims it.
//	there is no valid account                    No smbd runs.
//	an account is added                          It can log in. Sessions go on.
//	an account is removed, or its password       smbd is killed and started again. All sessions end.
//	changes
//	smbd dies                                    Its other processes are killed, and it starts again.
package samba

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	pollInterval  = 250 * time.Millisecond // while NFS does not serve
	checkInterval = time.Second            // of the accounts, and between starts of smbd
	answerTimeout = 5 * time.Second
)

// Options configure Run.
type Options struct {
	Data     string // the directory to serve
	Accounts string // a directory with a file for each user, which holds the password
	// RunDir is writable, and not kept. /etc/passwd and /etc/group must be links into it.
	RunDir string
	// ServingURL answers 200 with a body that stays open for as long as smbd may run.
	ServingURL string
	Port       int
	Owner      string // UID:GID that all accounts act as
	Log        *slog.Logger
}

type server struct {
	Options
	owner    owner
	accounts accounts
	refused  []string // what was logged last
}

// Run serves until ctx ends, and then returns nil. When it returns, no process of smbd is left.
func Run(ctx context.Context, o Options) error {
	owner, err := parseOwner(o.Owner)
	if err != nil {
		return err
	}
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("adopt the processes of smbd: %w", err)
	}
	s := &server{Options: o, owner: owner}
	client := &http.Client{Transport: &http.Transport{ResponseHeaderTimeout: answerTimeout, DisableKeepAlives: true}}
	s.Log.Info("waiting for the NFS server")
	for {
		if err := s.serveWithNFS(ctx, client); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pollInterval):
		}
	}
}

// serveWithNFS returns when the NFS server does not serve.
func (s *server) serveWithNFS(ctx context.Context, client *http.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.ServingURL, nil)
	if err != nil {
		return err
	}
	answer, err := client.Do(request)
	if err != nil {
		s.Log.Debug("the NFS server does not answer", "error", err)
		return nil
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil
	}
	go func(body io.Reader) { // ends with the body, or with ctx
		_, _ = io.Copy(io.Discard, body)
		cancel()
	}(answer.Body)
	defer s.Log.Info("SMB is not served while NFS is not")
	return s.supervise(ctx)
}

// supervise keeps smbd running with the current accounts until ctx ends.
func (s *server) supervise(ctx context.Context) error {
	var running *process
	defer func() { running.kill() }()
	for ctx.Err() == nil {
		revoked, err := s.updateAccounts()
		if err != nil {
			return fmt.Errorf("write the accounts: %w", err)
		}
		if revoked && running != nil {
			s.Log.Info("ending all sessions, because an account was removed or has a new password")
			running.kill()
			running = nil
		}
		if running == nil && len(s.accounts) > 0 && ctx.Err() == nil {
			if running, err = s.start(ctx); err != nil {
				return fmt.Errorf("start smbd: %w", err)
			}
		}
		if running.diesWithin(ctx, checkInterval) {
			s.Log.Error("smbd has ended, and is started again", "error", running.err)
			running.kill()
			running = nil
			running.diesWithin(ctx, checkInterval)
		}
	}
	return nil
}

// updateAccounts follows the Secret, and reports whether a login is no longer allowed.
func (s *server) updateAccounts() (revoked bool, err error) {
	now, refused := readAccounts(s.Accounts)
	if len(now) == 0 {
		refused = append(refused, "there is no valid account, so SMB is not served; each key of the Secret is a user's name, and its value the password")
	}
	for _, problem := range refused {
		if !slices.Contains(s.refused, problem) {
			s.Log.Error("correct the Secret that smbSecret names", "problem", problem)
		}
	}
	s.refused = refused
	if maps.Equal(now, s.accounts) {
		return false, nil
	}
	s.Log.Info("the accounts have changed", "accounts", len(now))
	revoked, s.accounts = !now.includes(s.accounts), now
	return revoked, s.writeAccounts(now)
}
