//go:build full

package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEraseSparesAnotherOutboxUntilItIsRetired(t *testing.T) {
	t.Parallel()
	original, ctx := meshtest.New(t), t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, stopRelay := original.Relay(outbox.RelayConfig{})
	_, stopHandler := original.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no mailbox"))
	}))
	row := original.AwaitStatus(original.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusFailed)
	stopHandler()
	stopRelay()
	m := original.NewMesh()
	must(m.JetStream().Publish(ctx, m.Names.AttemptSubject("partner"), fmt.Appendf(nil, `{"eventId":%q}`, row.ID)))
	ids, err := operator.DefaultSchema.Sources(ctx, original.Pool)
	must(nil, err)
	clone := original.Copy()
	must(operator.DefaultSchema.Detach(ctx, clone.Pool))

	erase := func(when string, wantLeft uint64, wantOthers ...string) {
		t.Helper()
		report, err := Eraser{DB: clone.Pool, Mesh: m, SkipUnfinished: true}.Erase(ctx, row.AggregateType, row.AggregateID)
		if err != nil || !slices.Equal(report.OtherOutboxes, wantOthers) {
			t.Errorf("%s: the report names the outboxes %q (error %v), want %q", when, report.OtherOutboxes, err, wantOthers)
		}
		for _, name := range []string{m.Names.EventsStream(), m.Names.DeadStream(), m.Names.AttemptsStream()} {
			s, err := m.JetStream().Stream(ctx, name)
			must(nil, err)
			if left := s.CachedInfo().State.Msgs; left != wantLeft {
				t.Errorf("%s: %s has %d messages, want %d", when, name, left, wantLeft)
			}
		}
		r, _, err := engine.Of(m).Ledger.Record(ctx, "mail", row.ID)
		if err != nil || r == nil || (r.ErrorMessage != "") != (wantLeft > 0) {
			t.Errorf("%s: the failure record is %+v, %v", when, r, err)
		}
	}
	erase("beside the original", 1, ids.Source)

	must(clone.Pool.Exec(ctx, `delete from mesh.outbox`))
	meshtest.Await(t, "the original to be forgotten", func() bool {
		_, err := upkeep.ForgetOutbox(ctx, m, ids.Source, nil)
		return err == nil
	})
	later := row.Event
	later.Source = ids.Source
	must(m.JetStream().PublishMsg(ctx, later.Message(m.Names.EventSubject(later.Consumer, later.Type), "again")))
	erase("after its retirement", 0)
}

func TestEraseOnACopySkipsNoEventOfItsOriginal(t *testing.T) {
	t.Parallel()
	original, ctx := meshtest.New(t), t.Context()
	_, stopRelay := original.Relay(outbox.RelayConfig{})
	_, stopHandler := original.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no mailbox"))
	}))
	row := original.AwaitStatus(original.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusFailed)
	stopHandler()
	stopRelay()
	clone, m := original.Copy(), original.NewMesh()
	erase := func(when string) {
		t.Helper()
		_, err := Eraser{DB: clone.Pool, Mesh: m, SkipUnfinished: true}.Erase(ctx, row.AggregateType, row.AggregateID)
		if !errors.Is(err, ErrUnfinished) || !strings.Contains(err.Error(), "jetmesh outbox detach") {
			t.Errorf("%s: got %v, want a refusal that names the remedy", when, err)
		}
		if r, _, err := engine.Of(m).Ledger.Record(ctx, "mail", row.ID); err != nil || r == nil || !r.Exhausted {
			t.Errorf("%s: the original's failure record is %+v, %v; want it exhausted", when, r, err)
		}
	}
	erase("unadopted")
	if _, err := operator.DefaultSchema.AdoptCopy(ctx, clone.Pool); err != nil {
		t.Fatal(err)
	}
	erase("with its own source id")
}
