package orders

import (
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

func TestOnlyTheKeyGivesOrders(t *testing.T) {
	right, _ := peer.Given([]byte(peer.NewKey()))
	wrong, _ := peer.Given([]byte(peer.NewKey()))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := Server{Keys: right, Log: slog.New(slog.DiscardHandler), Take: func(o *Order) Report { return Report{Order: o.Digest()} }}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(t.Context(), l) }) // ends with the test
	t.Cleanup(serving.Wait)
	o := Order{Site: "a", Put: &Put{Sources: []Local{{Access: Access{Volume: "v"}}}}}
	withoutKeys := o.Digest()
	o.Accesses()[0].Key = "secret"
	if r, err := Send(t.Context(), l.Addr().String(), right, &o); err != nil || r.Order != withoutKeys {
		t.Errorf("with the key: %+v, %v", r, err)
	}
	if _, err := Send(t.Context(), l.Addr().String(), wrong, &o); !errors.Is(err, peer.ErrProof) {
		t.Errorf("with another key: %v", err)
	}
}

func TestSeriesOf(t *testing.T) {
	if got := SeriesOf("shop/db"); !strings.HasPrefix(got, "db.") || got == SeriesOf("other/db") {
		t.Errorf("the series of shop/db is %s, and that of other/db %s", got, SeriesOf("other/db"))
	}
	id := backups.ID{Store: "offsite", Series: SeriesOf("shop/" + strings.Repeat("a", 11) + "-" + strings.Repeat("b", 50)), Point: "20300101-000000-abcdefgh", Member: "data-postgres-0"}
	if err := id.Check(); err != nil {
		t.Errorf("a point of a long name cannot be restored: %v", err)
	}
}
