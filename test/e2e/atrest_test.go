//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/pool/blockdev/blockdevtest"
	"github.com/cask-storage/cask/internal/sys/diskkey/diskkeytest"
)

const (
	encryptedReason = `{.status.conditions[?(@.type=="EncryptedAtRest")].reason}`
	marker          = "a marker that the application has written"
)

// writeMarker puts it between noise, so that it is not compressed.
func writeMarker(t *testing.T, ns string) {
	t.Helper()
	sh(t, ns, "app", "(head -c 20000 /dev/urandom; echo "+marker+"; head -c 20000 /dev/urandom) > /data/marker; sync -f /data")
}

func countMarkers(t *testing.T, v string) (n int) {
	t.Helper()
	files := extentFiles(v)
	if len(files) == 0 {
		t.Fatalf("volume %s has no extents", v)
	}
	for _, file := range files {
		n += len(blockdevtest.FindInFile(t, file, []byte(marker)))
	}
	return n
}

// TestEncryptedAndDeduplicated: a class is all that they need, also for TLS from the node.
func TestEncryptedAndDeduplicated(t *testing.T) {
	t.Parallel()
	ns, v := writtenTo(t, map[string]string{"replicas": "1", "encryptionAtRest": "true", "deduplication": "On", "encryption": "tls"})
	writeMarker(t, ns)
	sh(t, ns, "app", "for i in 1 2; do dd if=/dev/zero bs=1M count=16 status=none | tr '\\0' x | base64 -w 63 > /data/copy$i; done; sync -f /data")
	status(t, time.Minute, v, encryptedReason, "Encrypted")
	if n := countMarkers(t, v); n > 0 {
		t.Errorf("the marker is on the disk %d times", n)
	}
	awaitWords(t, time.Minute, theVolume(v), "{.status.savings}", "compressionBytes", "deduplicationBytes")
	pluginSays(t, ns, "explain data", "encryptionAtRest true", "compression saves", "encrypted with TLS", "Nothing is wrong")
	intact(t, ns)
}

// TestEncryptionOfVolumeInUse encrypts a volume under load, changes and loses its key, and recovers
// it from its disks.
func TestEncryptionOfVolumeInUse(t *testing.T) {
	long(t)
	t.Parallel()
	ns, v := writtenTo(t, map[string]string{"replicas": "3"})
	writeMarker(t, ns)
	if countMarkers(t, v) == 0 {
		t.Fatal("the marker is not found on the disks of a plain volume")
	}
	sh(t, ns, "app", "mkdir /log")
	l := &ledger{ns: ns}
	l.start(t, "app")
	attributes(t, ns, fmt.Sprintf(`{encryptionAtRest: "true", encryptionKeySecret: %s}`, ns))
	mergePatch(t, theClaim(ns, "data"), `{"spec":{"volumeAttributesClassName":"`+ns+`"}}`)
	status(t, time.Minute, v, encryptedReason, "SecretMissing")
	secret := query{kind: "Secret", ns: "cask-system", name: ns}
	applyForTest(t, fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {name: %s, namespace: %s}, stringData: {key: %q}}", ns, secret.ns, diskkeytest.Ring("a")[0].Text()+"\r\n"))
	status(t, 10*time.Minute, v, encryptedReason+" {.status.replicas[*].id}", "Encrypted r3 r4 r5")
	if n := countMarkers(t, v); n > 0 {
		t.Errorf("the marker is on the disks %d times", n)
	}

	pluginSays(t, ns, "keys rotate --secret "+ns, "previous   3")
	if out, err := cask("keys", "prune", "--secret", ns); err == nil {
		t.Fatalf("the key of the replicas is removed:\n%s", out)
	}
	eventually(t, 5*time.Minute, func() error { _, err := cask("keys", "prune", "--secret", ns); return err })
	l.stop(t, "app")
	l.check(t, "app")
	deleteAndWait(t, thePod(ns, "app"))

	key := getField(t, secret, "{.data.key}")
	mergePatch(t, secret, fmt.Sprintf(`{"stringData":{"key":%q}}`, diskkeytest.Ring("wrong")[0].Text()))
	forceDeletePods(t, volumePods(v, "cask.storage/role=replica"))
	status(t, 3*time.Minute, v, encryptedReason+" {.status.replicas[*].reason}", strings.TrimSpace(strings.Repeat("KeyMissing ", 4)))
	pluginSays(t, ns, "explain data", "needs key "+getField(t, theVolume(v), "{.status.replicas[0].keyID}"))
	mergePatch(t, secret, fmt.Sprintf(`{"data":{"key":%q}}`, key))
	status(t, 6*time.Minute, v, encryptedReason+" {.status.state}", "Encrypted Healthy")

	loseObjects(t, ns, v)
	out, err := cask("recover", "--yes", v)
	if missing := containsWords(out, []string{"Blocked", "is encrypted with key", "--key-secret"}); err == nil || missing != nil {
		t.Fatalf("without the key: %v, %v\n%s", err, missing, out)
	}
	runRecover(t, v, "--key-secret", ns)
	pod(t, ns, "app", nodes(t)[1], "Filesystem")
	ready(t, ns, "app")
	intact(t, ns)
}
