//go:build full

package pooler_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/pg/pooler"
)

func TestReceiverAndHookEachGetTheirOwnChannel(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Second)
	defer cancel()
	app := pgtest.Pool(t, nil)
	cfg := app.Config()
	var hooked []string
	cfg.ConnConfig.OnNotification = func(_ *pgconn.PgConn, n *pgconn.Notification) { hooked = append(hooked, n.Payload) }
	own := must(pooler.Copy(ctx, cfg, 1))
	defer own.Close()
	conn := must(own.Acquire(ctx))
	defer conn.Release()

	receiver := pooler.NewReceiver(conn.Conn(), "ours")
	must(conn.Exec(ctx, `listen ours; listen prices; notify ours, 'during a query'`))
	must(app.Exec(ctx, `notify prices, 'tea'; notify ours, 'while idle'`))
	for _, want := range []string{"during a query", "while idle"} {
		if got := must(receiver.Wait(ctx)).Payload; got != want {
			t.Errorf("received %q, want %q", got, want)
		}
	}
	if !slices.Equal(hooked, []string{"tea"}) {
		t.Errorf("the hook got %q, want only tea", hooked)
	}
}
