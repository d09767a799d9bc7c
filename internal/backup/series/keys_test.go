package series

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
)

func TestKeysAsPeoplePasteThem(t *testing.T) {
	private, public := newKeyPair(t)
	clean, err := ParseKeys(KeyText{Recipients: []string{public}})
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []KeyText{
		{Recipients: []string{" " + public + "\r\n"}},
		{Recipients: []string{"Public key: " + public}},
		{Recipients: []string{`"` + strings.ToUpper(public) + `", ` + public, ""}},
		{Recipients: []string{"# backups\n" + public + " # mine"}, Cluster: strings.Repeat("aB", 32) + "\n"},
		{Private: "\ufeff# created: today\r\n# public key: " + public + "\r\n" + private + "\r\n"},
		{Private: "  " + strings.ToLower(private)},
	} {
		if keys, err := ParseKeys(text); err != nil || keys.fingerprint != clean.fingerprint || keys.CanRead() != (text.Private != "") {
			t.Errorf("%q: %v, %v", text, keys, err)
		}
	}
}

func TestWrongKeysAreExplainedAndNotShown(t *testing.T) {
	private, public := newKeyPair(t)
	hybrid, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	var many []string
	for range maxKeys + 1 {
		_, another := newKeyPair(t)
		many = append(many, another)
	}
	for want, text := range map[string]KeyText{
		"is a private key":        {Recipients: []string{private}},
		"is a public key":         {Private: public},
		"recipient 2 is incomple": {Recipients: []string{public, public[:40]}},
		"begins with age1":        {Recipients: []string{"ssh-ed25519 AAAA"}},
		"key 1 is incomplete":     {Private: private[:60]},
		"have only comments":      {Recipients: []string{"# public key: " + public}, Private: private},
		"has only comments":       {Private: "# " + private},
		"64 hexadecimal":          {Cluster: private},
		"cannot mix":              {Recipients: []string{public, hybrid.Recipient().String()}},
		"more than 16":            {Recipients: many},
		"longer than":             {Private: strings.Repeat(private+"\n", 1000)},
	} {
		_, err := ParseKeys(text)
		message := strings.ToUpper(fmt.Sprint(err))
		if !errors.Is(err, ErrInvalid) || !strings.Contains(message, strings.ToUpper(want)) || strings.Contains(message, private[20:40]) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestWhatEachKeyCanDo(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("p", newDisk(mib).write(0, 3))
	stranger, _ := newKeyPair(t)
	for _, c := range []struct {
		name                   string
		keys                   KeyText
		opensSeries, opensData bool
	}{
		{"none", KeyText{}, false, false},
		{"another cluster", f.clusterKeys("b"), false, false},
		{"another private key", KeyText{Private: stranger}, false, false},
		{"the cluster", f.clusterKeys("a"), true, false},
		{"the cluster and another private key", KeyText{Recipients: []string{f.public}, Cluster: f.clusterKeys("a").Cluster, Private: stranger}, true, false},
		{"the private key", KeyText{Private: stranger + "\n" + f.private}, true, true},
	} {
		s := f.handle(f.bucket, c.keys)
		state, err := s.State(t.Context())
		f.must(err)
		_, verifyErr := s.Verify(t.Context(), 1)
		_, writeErr := s.Write(t.Context(), d.request("p"))
		_, openErr := s.Open(t.Context(), "p", "")
		wantEqual(t, c.name, []any{len(state.Points), state.Authentic, !errors.Is(verifyErr, ErrKey), !errors.Is(writeErr, ErrKey), !errors.Is(openErr, ErrKey)},
			[]any{1, c.opensSeries, c.opensSeries, c.opensSeries, c.opensData})
	}
}

func TestNewClusterContinuesAndThenNeedsNoPrivateKey(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := newDisk(mib).write(0, 50)
	f.backUp("first", d)
	withPrivate := f.clusterKeys("b")
	withPrivate.Private = f.private
	for i, keys := range []KeyText{withPrivate, f.clusterKeys("b"), f.clusterKeys("a")} {
		f.series = f.handle(f.bucket, keys)
		name := fmt.Sprint("p", i)
		wantEqual(t, "bytes sent", f.write(d.write(uint64(i), 1).request(name)).Stats.Changed, BlockSize)
		f.wantIntact(name, d)
	}
}

func TestNewRecipientsGetAFullBackup(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	d := f.backUp("old", newDisk(mib).write(0, 50))
	oldReader := f.fresh()
	hybrid, err := age.GenerateHybridIdentity()
	f.must(err)
	f.private, f.public = hybrid.String(), hybrid.Recipient().String()
	f.series = f.cluster("a")
	wantEqual(t, "bytes sent", f.write(d.request("new")).Stats.Changed, 50*BlockSize)
	f.wantIntact("new", d)

	_, err = f.fresh().Open(t.Context(), "old", "")
	f.wantError(err, ErrKey)
	_, err = oldReader.Open(t.Context(), "new", "")
	f.wantError(err, ErrKey)
	_, err = oldReader.Open(t.Context(), "old", "")
	f.must(err)
}

func TestManifestOfAnotherKeyIsRefused(t *testing.T) {
	f := newFixture(t, buckettest.Options{})
	f.backUp("p", newDisk(mib).write(0, 3))
	h, err := f.series.loadHead(t.Context())
	f.must(err)
	identity, err := age.GenerateX25519Identity()
	f.must(err)
	forged := h.clone()
	forged.Number, forged.Points = h.Number+1, nil
	text, err := forged.marshal()
	f.must(err)
	f.must(f.bucket.Put(t.Context(), f.series.manifestKey(forged.Number), sealManifest(text, newSeriesKey(identity).signer), bucket.PutOptions{}))
	f.pass(30 * day)
	for _, s := range []*Series{f.series, f.cluster("a"), f.fresh()} {
		_, err := s.Collect(t.Context(), 0)
		f.wantError(err, ErrKey)
	}
}
