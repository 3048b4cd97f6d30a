//go:build full

package recovery

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The backup has the rows as unowned. NATS remembers that their owner succeeded with them afterwards.
func TestRestoreThatLosesAHandoverLosesNoEffect(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for name, c := range map[string]struct{ noticed, recorded, meet bool }{
		"outcomes meet the handover":   {meet: true},
		"outcomes wait":                {noticed: true},
		"outcomes wait, unnoticed":     {},
		"only failure records survive": {noticed: true, recorded: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := fixture.NewRestorable(t)
			l := withTapFirst(t, r.Env)
			owner := outbox.Handle(outbox.New(r.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)
			if c.recorded { // a plain handler, whose success no inbox can verify
				var ran fixture.Runs
				owner = fixture.QuickRetries(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
					if ran.Add(d.ID) == 1 {
						return errors.New("not yet")
					}
					return pgx.BeginFunc(ctx, r.Pool, func(tx pgx.Tx) error { return fixture.Effect(ctx, tx, d) })
				}))
			}
			settle := func(meanwhile func()) {
				_, stopHandlers := r.Handle(owner)
				defer stopHandlers()
				_, stop := r.Relay(outbox.RelayConfig{})
				defer stop()
				meanwhile()
				meshtest.Await(t, "the owner to settle the events", func() bool {
					return scan[bool](t, r.Env, `select bool_and(status = 'dispatched' and unowned is not true) from mesh.outbox`)
				})
			}
			_, stop := r.Relay(outbox.RelayConfig{})
			ids := l.writeUnowned(3)
			stop()
			r.BackUp()

			if err := engine.Of(l.Admin).Place(t.Context(), meshtest.Unordered(owner)); err != nil {
				t.Fatal(err)
			}
			if c.recorded {
				settle(func() {})
				stream, err := l.Admin.Events(t.Context())
				requireNoError(t, err)
				requireNoError(t, stream.Purge(t.Context()))
			} else {
				_, stop = r.Relay(outbox.RelayConfig{})
				l.awaitOrders(outbox.StatusDispatching, len(ids))
				stop()
				r.HandleAll(owner)
			}
			if !c.noticed {
				forgetPosition(r, l.Admin)
			}
			r.Restore()
			if c.meet {
				settle(delayOutcomesUntilHandover(r, l.Admin))
			} else {
				settle(func() {})
			}
			r.RequireEffects(ids)
		})
	}
}

// delayOutcomesUntilHandover makes the handover slow. The function lets the relay have the outcomes while it runs.
func delayOutcomesUntilHandover(r *fixture.Restorable, m *mesh.Mesh) func() {
	exec(r.T, r.Env, `create function slowly() returns trigger language plpgsql as 'begin perform pg_sleep(0.5); return new; end';
		create trigger slowly before update on mesh.outbox for each row when (old.unowned and new.status = 'pending') execute function slowly()`)
	js, name := fixture.PatientJetStream(r.T, r.NC), m.Names.OutcomesDurable(scan[string](r.T, r.Env, fixture.SourceID))
	_, err := js.PauseConsumer(r.T.Context(), m.Names.OutcomesStream(), name, time.Now().Add(time.Hour))
	requireNoError(r.T, err)
	return func() {
		meshtest.Await(r.T, "the handover", func() bool {
			return scan[bool](r.T, r.Env, `select exists (select from pg_stat_activity where wait_event = 'PgSleep')`)
		})
		_, err := js.ResumeConsumer(r.T.Context(), m.Names.OutcomesStream(), name)
		requireNoError(r.T, err)
	}
}

// forgetPosition removes the WAL position that relays have noted in NATS.
func forgetPosition(r *fixture.Restorable, m *mesh.Mesh) {
	r.T.Helper()
	js, name := fixture.PatientJetStream(r.T, r.NC), m.Names.OutcomesDurable(scan[string](r.T, r.Env, `select source_id::text from mesh.meta`))
	durable, err := js.Consumer(r.T.Context(), m.Names.OutcomesStream(), name)
	if err == nil {
		config := durable.CachedInfo().Config
		delete(config.Metadata, "mesh.database")
		_, err = js.UpdateConsumer(r.T.Context(), m.Names.OutcomesStream(), config)
	}
	if err != nil {
		r.T.Fatal(err)
	}
}

func TestDetachedCloneHandsOverNoEventOfItsOriginal(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	_, stop := l.Relay(outbox.RelayConfig{})
	l.writeUnowned(3)
	stop()
	l.exec(`update mesh.meta set lease_until = null`)
	if _, err := operator.DefaultSchema.Detach(t.Context(), l.Pool); err != nil {
		t.Fatal(err)
	}
	l.Relay(outbox.RelayConfig{})
	l.Handle(l.owner(true))
	l.requireHandled(true, l.write(1)...)
}

func TestRestoredMetaKnowsTheUnownedEvents(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	_, stop := l.Relay(outbox.RelayConfig{})
	ids := l.writeUnowned(3)
	stop()
	source := scan[string](t, l.Env, `delete from mesh.meta returning source_id::text`)
	if err := operator.DefaultSchema.RestoreMeta(t.Context(), connect(t, l.Pool.Config().ConnString()), source); err != nil {
		t.Fatal(err)
	}
	l.exec(`update mesh.meta set lease_until = null`) // no relay to wait for
	l.Relay(outbox.RelayConfig{})
	l.Handle(l.owner(true))
	l.requireHandled(true, append(ids, l.write(1)...)...)
}

// The events were on their way to the owner when NATS lost its store, and the tap comes back first.
func TestOwnerThatReturnsAfterATapGetsTheEventsOfALostStore(t *testing.T) {
	t.Parallel()
	before := withTapFirst(t, meshtest.New(t))
	_, stop := before.Relay(outbox.RelayConfig{})
	ids := before.writeUnowned(3)
	if err := engine.Of(before.Admin).Place(t.Context(), before.owner(true)); err != nil {
		t.Fatal(err)
	}
	before.awaitOrders(outbox.StatusDispatching, 1) // handed over
	ids = append(ids, before.write(3)...)
	before.awaitCopies(ids)
	stop()

	_, nc := natstest.Start(t)
	l := withTapFirst(t, meshtest.On(t, before.Pool, nc))
	l.Relay(outbox.RelayConfig{})
	ids = append(ids, l.writeUnowned(3)...)
	l.awaitOrders(outbox.StatusDispatched, 6)
	l.Handle(l.owner(true))
	l.requireHandled(true, append(ids, l.write(3)...)...)
}
