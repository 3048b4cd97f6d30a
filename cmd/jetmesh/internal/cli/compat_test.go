//go:build full

package cli

import (
	"context"
	"errors"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/compat"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// It is not parallel, because the libraries read the process's own variable.
func TestScriptsGetTheOlderResultsByName(t *testing.T) {
	shop := operated(t, func(cfg *admin.Config) { cfg.OutboxName = "shop" })
	billing := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.NC) // has no admin server
	billing.Relay(outbox.RelayConfig{})
	billing.Handle(mesh.Handle(mesh.RawRoute("pay", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("refused"))
	}))
	id := billing.Write(meshtest.Event("pay"))[0].Row.ID
	billing.AwaitCount(outbox.StatusFailed, 1)
	shop.Write(meshtest.Event("a"), meshtest.Event("b"))
	shop.await("otherOutboxes", "events ls -o json")

	t.Setenv(compat.Variable, string(compat.UnknownID))
	shop.expect(3, "", "Another outbox may have it", "events show "+id)

	t.Setenv(compat.Variable, string(compat.DeadLetterOutbox))
	if got := answers[client.DeadLetterPage](shop, exitOK, "dead ls --outbox shop")[0].Items; len(got) != 1 {
		t.Errorf("got %d dead letters, want that of the other outbox", len(got))
	}

	t.Setenv(compat.Variable, string(compat.RepeatedFlags))
	const skip = "events skip --dry-run --status pending --outbox other --outbox shop --consumer a --consumer b"
	if got := answers[client.BatchPreview](shop, exitOK, skip)[0].Count; got != 1 {
		t.Errorf("the skip counts %d events, want that of the last consumer", got)
	}

	t.Setenv(compat.Variable, "0.3")
	shop.expect(exitUsage, "", `unknown name "0.3"`, "events ls")
}
