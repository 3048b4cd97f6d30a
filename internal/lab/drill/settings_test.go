//go:build full && unix

package drill

import (
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/mesh"
)

func TestSettingsOfBothServersApplyAndAreUndone(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	dir, err := os.MkdirTemp("", "jetmesh-drill-")
	must(err)
	defer os.RemoveAll(dir)
	must(os.Chmod(dir, 0o711))
	s, err := startServers(ctx, dir, 1)
	must(err)
	defer s.stop()

	expect := func(wantReadOnly string, wantBatch int) {
		urls, err := s.urls(postgresServer)
		must(err)
		conn, err := pgx.Connect(ctx, urls[0].String())
		must(err)
		defer conn.Close(ctx)
		var readOnly string
		must(conn.QueryRow(ctx, `show transaction_read_only`).Scan(&readOnly))
		nc, err := mesh.Connect(s.natsURL())
		must(err)
		defer nc.Close()
		js, err := jetstream.New(nc)
		must(err)
		c, err := js.CreateConsumer(ctx, s.mesh.Names.EventsStream(), jetstream.ConsumerConfig{})
		must(err)
		if batch := c.CachedInfo().Config.MaxRequestBatch; readOnly != wantReadOnly || batch != wantBatch {
			t.Errorf("read-only is %s and max_request_batch %d, want %s and %d", readOnly, batch, wantReadOnly, wantBatch)
		}
	}
	must(s.withPostgresSettings(ctx, "default_transaction_read_only = on", func() {
		must(s.withNATSSettings(ctx, s.nodes[0], "limits { max_request_batch: 8 }", func() { expect("on", 8) }))
	}))
	expect("off", 0)
}
