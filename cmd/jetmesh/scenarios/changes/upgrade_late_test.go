//go:build full

package changes

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Two teams share NATS, and both write orders. The early team handles those, and upgrades first. The late team also
// handles the events of its own subscriber stock.
func testUpgradeOfATeamThatComesLate(t *testing.T, last, this release) {
	nats := meshtest.StartRoles(t)
	early := &deployment{t: t, db: clitest.NewSecuredDatabase(t), nats: nats}
	late := &deployment{t: t, db: clitest.NewSecuredDatabase(t), nats: nats}
	op := clitest.Must(mesh.New(nats.Connect(mesh.RoleAdmin), mesh.Config{}))(t)
	early.install(last)
	late.install(last)
	earlyRelay, earlyService := early.startRelay(last), early.startService(last)
	lateRelay, lateService := late.startRelay(last), late.startService(last, "CONSUMERS=stock")
	early.awaitMore("handled")
	late.awaitMore("mesh.outbox where status = 'dispatched'")

	t.Log("nothing is upgraded while 0.8 runs")
	plan := early.operate(this, exitOK, "from version 49 to", "setup", "--dry-run")
	for _, want := range []string{"version 50: ", "the data in NATS", "Running: the relay ", "Running: the handlers of jetmesh-commands, orders, stock", "Order:   these subscribers become ordered", "handler: orders, stock.", "Next: stop the relays"} {
		if !strings.Contains(strings.Join(strings.Fields(plan), " "), strings.Join(strings.Fields(want), " ")) {
			t.Errorf("the dry run lacks %q:\n%s", want, plan)
		}
	}
	early.operate(this, exitFailure, "still runs the handlers of jetmesh-commands, orders, stock", "setup")
	early.operate(this, exitFailure, "still runs the handlers of jetmesh-commands, orders, stock", "topology", "apply")
	early.operate(this, exitFailure, `still works on schema "mesh": stop the relays`, "migrate", "up")
	early.operate(last, exitOK, "is at this program's version", "migrate", "validate")
	early.awaitMore("handled")
	newer := late.startService(this, "QUIET=yes", "CONSUMERS=stock")
	meshtest.Await(t, "a handler of this release to be listed", func() bool {
		processes := clitest.Must(upkeep.Processes(t.Context(), op))(t)
		return slices.ContainsFunc(processes, func(p roster.Process) bool { return p.StoreVersion == roster.StoreVersion })
	})
	early.operate(this, exitFailure, "still runs the handlers of jetmesh-commands, orders, stock", "topology", "apply")
	late.stop(newer)

	t.Log("killed processes hold nothing up, and neither does a standby that everybody has forgotten")
	standby := early.startRelay(last, "--roles", "relay") // the role commands is a handler, which setup would see
	meshtest.Await(t, "the standby to wait for the lease", func() bool { return standby.log.Has("waiting to take over") })
	clitest.Must(0, standby.cmd.Process.Signal(syscall.SIGSTOP))(t)
	for _, p := range []*deployed{earlyRelay, earlyService, lateRelay, lateService} {
		early.kill(p)
	}
	early.operate(this, exitOK, "Tables: upgraded", "setup")
	sent := early.count("mesh.outbox where status <> 'pending'")
	writer := early.startService(last, "CONSUMERS=nobody")
	early.awaitMore("mesh.outbox")
	early.stop(writer)
	clitest.Must(0, standby.cmd.Process.Signal(syscall.SIGCONT))(t)
	for _, relay := range []*deployed{standby, early.startRelay(last)} {
		meshtest.Await(t, "a relay of 0.8 to end", func() bool { return len(relay.ended) > 0 })
		if err := <-relay.ended; err == nil || !relay.log.Has("newer than this program knows") {
			t.Errorf("a relay of 0.8 ended with %v:\n%s", err, relay.log.String())
		}
	}
	if now := early.count("mesh.outbox where status <> 'pending'"); now != sent {
		t.Errorf("a relay of 0.8 has sent %d events of the upgraded outbox", now-sent)
	}

	t.Log("a forgotten service of 0.8 works on the upgraded database")
	earlyRelay, earlyService = early.startRelay(this), early.startService(last)
	early.awaitMore("handled")
	early.stop(earlyService)
	outcomes := op.Names.OutcomesDurable(clitest.Must(operator.DefaultSchema.State(t.Context(), early.db.Pool))(t).Source)
	durable := clitest.Must(op.JetStream().Consumer(t.Context(), op.Names.OutcomesStream(), outcomes))(t)
	if stored := durable.CachedInfo().Config.Metadata["mesh.database"]; !strings.Contains(stored, `"repairs":true`) {
		t.Errorf("the late team's `jetmesh recover` would leave this outbox out: %s", stored)
	}

	t.Log("the late team's events wait while its relay is stopped")
	earlyService = early.startService(this)
	early.awaitMore("handled where handled_by = 'this'")
	lateService = late.startService(last, "CONSUMERS=stock")
	late.awaitMore("mesh.outbox where status = 'pending'")
	early.operate(this, exitOK, "", "topology", "apply")

	t.Log("its relay of 0.8 still works on its own database, for a subscriber that keeps no order")
	early.operate(this, exitOK, "is unordered", "subs", "set", "orders", "--unordered")
	lateRelay = late.startRelay(last)
	late.awaitMore("mesh.outbox where status = 'dispatched'")
	const forStock = `select mesh.write('stock', 'order.created', 'order', n::text, '"stock"') from generate_series(1, 20) n`
	early.db.Exec(forStock)
	meshtest.Await(t, "a handler of 0.8 to get the events of this release", func() bool { return late.count("handled") == 20 })
	late.stop(lateRelay)
	late.awaitMore("mesh.outbox where status = 'pending'")
	late.stop(lateService)
	early.db.Exec(forStock)

	t.Log("the late team upgrades, and everything arrives")
	late.operate(this, exitOK, "Tables: upgraded", "setup")
	early.stop(earlyService)
	for _, p := range []*deployed{earlyRelay, late.startRelay(this), early.startService(this, "QUIET=yes"), late.startService(this, "QUIET=yes", "CONSUMERS=stock")} {
		defer early.stop(p)
	}
	for _, team := range []*deployment{early, late} {
		meshtest.WithPool(t, team.db.Pool).AwaitCount(outbox.StatusDispatched, team.count("mesh.outbox"))
	}
	requireEachHandledOnce(t, early, late)
}
