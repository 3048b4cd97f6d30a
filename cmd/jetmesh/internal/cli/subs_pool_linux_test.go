//go:build full

package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSubsShowNamesWhoHoldsThePool(t *testing.T) {
	t.Parallel()
	o, direct := operatedDirectly(t)
	cfg := o.Pool.Config()
	cfg.MaxConns = 2
	pool := must(pgxpool.NewWithConfig(t.Context(), cfg))(t)
	t.Cleanup(pool.Close)
	m := must(mesh.New(o.NC, mesh.Config{Instance: "shop-2", DrainTimeout: time.Second, Logger: o.Log}))(t)
	holds := make(chan struct{}, 1)
	for _, name := range []string{"billing", "mail"} {
		sub := outbox.Handle(outbox.New(pool), mesh.RawRoute(name, mesh.AnyType), func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[[]byte]) error {
			holds <- struct{}{}
			<-ctx.Done()
			return ctx.Err()
		})
		sub.Timeout = time.Hour
		m.Handle(sub)
	}
	o.Run("shop-2", engine.Of(m).Run)
	o.Relay(outbox.RelayConfig{})
	o.Write(meshtest.Event("billing"))
	<-holds
	o.Write(meshtest.Event("mail"))
	for _, flags := range []string{"", direct} {
		awaitScreen(t, "subs show mail"+flags, "held by billing (1) in process shop-2", "enlarge the handlers' pool")
		o.await("connectionHolders", "subs show mail -o json"+flags)
		if out := o.expect(exitOK, "billing", "", "subs show billing -o json"+flags); strings.Contains(out, "connectionHolders") {
			t.Errorf("no event of billing waits, but it is told of holders:\n%s", out)
		}
	}
}
