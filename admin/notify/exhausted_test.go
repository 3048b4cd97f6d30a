//go:build full

package notify_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/notify"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func TestProgramsAreNotifiedOfEachGiveUp(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	hook, cfg := newReceiver(t, nil), notify.Config{Mesh: m, HTTP: httpClient(t), Logger: meshtest.Logger(t)}
	first, _ := start(t, cfg)
	second, _ := start(t, cfg)
	create(t, first, notify.Rule{Source: notify.SourceAll, Receivers: []notify.Receiver{webhook(hook), {Kind: notify.KindSubject}}})
	expect := func(what, id string, want int) {
		t.Helper()
		meshtest.Await(t, what, func() bool { return len(hook.of(id)) >= want })
		calm(t, m, first, second)
		keys := map[string]bool{}
		for _, n := range hook.of(id) {
			keys[n.Key] = true
		}
		if got := hook.of(id); len(got) != want || len(keys) != want {
			t.Fatalf("after %s, want %d notifications with different keys, got %+v", what, want, got)
		}
	}
	retried, atTap, replayed, mended := failed("e1"), exhausted("e1"), exhausted("e1"), exhausted("e2")
	retried.NextRetryAt = time.Now().Add(time.Hour)
	atTap.Subscription = "audit"
	replayed.Generation = 1
	mended.Status = meshtype.RecordDispatched
	mended.Exhausted = false
	mended.RetryCount = 1
	mended.Attempts = []mesh.Attempt{{StartedAt: m.Now(), ErrorCode: mesh.CodeError}}
	for _, step := range []struct {
		what   string
		record meshtype.Record
		want   int
	}{
		{"the first failure", retried, 1},
		{"giving up", exhausted("e1"), 2},
		{"reading that again", exhausted("e1"), 2},
		{"giving up at a tap", atTap, 3},
		{"giving up after a replay", replayed, 4},
		{"giving up at once", exhausted("e2"), 1},
		{"reading that again", exhausted("e2"), 1},
		{"a successful replay", mended, 1},
	} {
		record(t, m, step.record)
		expect(step.what, step.record.EventID, step.want)
	}
	for i, final := range []bool{false, true} {
		c := command.Command{ID: "c1", Consumer: "bank", Type: "refund", Status: command.StatusFailed, RetryCount: i + 1, Exhausted: final}
		must(m.JetStream().Publish(t.Context(), "$KV."+m.Names.CommandsBucket()+".c1", must(json.Marshal(c))))
		expect("a command's failure", c.ID, i+1)
	}
	if got := must(m.JetStream().Stream(t.Context(), m.Names.NotificationsStream())).CachedInfo().State.Msgs; got != 7 {
		t.Errorf("%d notifications on subjects, want 7", got)
	}
}

func TestExhaustedCopiesOfATapAreOneIncident(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env, ctx := meshtest.New(t), t.Context()
	m, hook, c := meshOn(t, env.NC), newReceiver(t, nil), new(clock)
	env.Handle(mesh.Tap("audit", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("disk full"))
	})))
	meshtest.Await(t, "the tap", func() bool { // what was published before it began is not its own
		list, err := engine.Of(m).Registry.Durables(ctx)
		return err == nil && len(list) == 1
	})
	env.Relay(outbox.RelayConfig{})
	var copies []string
	for _, w := range env.Write(meshtest.Event("orders"), meshtest.Event("orders")) {
		copies = append(copies, taps.CopyID(uuid.MustParse(w.Row.ID), "audit-on-orders").String())
	}
	meshtest.Await(t, "two dead letters", func() bool { return must(engine.Of(m).DeadLetters.DeadLetterDepths(ctx))["audit"] == 2 })
	for _, id := range copies {
		env.AwaitStatus(id, outbox.StatusFailed)
	}
	n, _ := start(t, notify.Config{Mesh: m, DB: env.Pool, HTTP: httpClient(t), Logger: env.Log}, c.drive)
	create(t, n, notify.Rule{Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	awaitAlert(t, n, c, hook, "2 events exhausted in audit-on-orders")

	for _, id := range copies {
		must(operator.Operator{DB: env.Pool, Mesh: m}.Skip(ctx, id, operator.Action{By: "ann"}))
	}
	awaitAlert(t, n, c, hook, "Resolved: audit-on-orders has no exhausted events")
	env.Write(meshtest.Event("orders"))
	awaitAlert(t, n, c, hook, "1 event exhausted in audit-on-orders")
}
