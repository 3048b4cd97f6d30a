//go:build full

package cli

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestJobsReplayTakesBackASkipInAnotherOutbox(t *testing.T) {
	t.Parallel()
	start := func(name string, env *meshtest.Env) *operatedMesh {
		env.Relay(outbox.RelayConfig{})
		env.AwaitSource()
		return operatedOn(t, env, func(cfg *admin.Config) { cfg.OutboxName = name })
	}
	billing := start("billing", meshtest.New(t))
	shop := start("shop", meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), billing.NC))
	shop.await("billing", "relays")

	e := meshtest.Event("mail")
	billing.Write(e)
	shop.expect(exitOK, "1 skipped", "", "events skip --outbox billing --subscriber mail --status waiting --yes")
	e.AggregateID = "O-7"
	wrong := billing.Write(slices.Repeat([]mesh.Event{e}, 3)...)
	_, screen := screenOf(t, "events skip --outbox billing --subscriber mail --status waiting --yes")
	command := regexp.MustCompile(`jobs replay (\S+)`).FindStringSubmatch(screen)
	if command == nil {
		t.Fatal("the skip does not say how to take it back")
	}
	job := command[1]
	if _, screen := screenOf(t, "jobs events "+job); strings.Count(screen, "O-7") != 3 {
		t.Error("the job does not list its three events")
	}
	shop.expect(exitOK, wrong[2].Row.ID, "", "jobs events --limit 2 --all "+job)

	billing.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	shop.expect(exitOK, "3 events would be replayed", "", "jobs replay --dry-run "+job)
	shop.expect(exitOK, "3 replayed", "", "jobs replay --yes "+job)
	billing.AwaitCount(outbox.StatusDispatched, 3)
	if n := billing.Count(outbox.StatusSkipped); n != 1 {
		t.Errorf("%d events are skipped, want that of the first job", n)
	}
	shop.expect(operate.ExitConflict, "", "", "jobs replay --yes "+job)
	shop.expect(operate.ExitNotFound, "", "", "jobs replay --yes "+wrong[0].Row.ID)
}
