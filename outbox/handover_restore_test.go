//go:build full

package outbox_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The backup has the rows as unowned. NATS remembers that their owner succeeded with them afterwards.
func TestRestoreThatLosesAHandoverLosesNoEffect(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ noticed, recorded bool }{
		"outcomes wait":                {noticed: true},
		"outcomes wait, unnoticed":     {},
		"only failure records survive": {noticed: true, recorded: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRestorable(t)
			l := withTapFirst(t, r.Env)
			owner := outbox.OnceRaw(r.Pool, "orders", mesh.AnyType, effect)
			if c.recorded { // a plain handler, whose success no inbox can verify
				var ran runs
				owner = quick(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
					if ran.add(d.ID) == 1 {
						return errors.New("not yet")
					}
					return pgx.BeginFunc(ctx, r.Pool, func(tx pgx.Tx) error { return effect(ctx, tx, d) })
				}))
			}
			settle := func() {
				_, stopHandlers := r.Handle(owner)
				defer stopHandlers()
				_, stop := r.Relay(outbox.RelayConfig{})
				defer stop()
				meshtest.Await(t, "the owner to settle the events", func() bool {
					return scan[bool](t, r.Env, `select bool_and(status = 'dispatched' and unowned is not true) from mesh.outbox`)
				})
			}
			_, stop := r.Relay(outbox.RelayConfig{})
			ids := l.writeUnowned(3)
			stop()
			l.trim()
			r.backUp()

			if err := l.Admin.Place(t.Context(), owner); err != nil {
				t.Fatal(err)
			}
			if c.recorded {
				settle()
				l.trim()
			} else {
				_, stop = r.Relay(outbox.RelayConfig{})
				r.AwaitCount(outbox.StatusDispatching, len(ids))
				stop()
				r.handleAll(owner)
			}
			if !c.noticed {
				r.forgetPosition(l.Admin)
			}
			r.restore()
			settle()
			r.requireEffects(ids)
		})
	}
}

// forgetPosition removes the WAL position that relays have noted in NATS.
func (r *restorable) forgetPosition(m *mesh.Mesh) {
	r.t.Helper()
	js, name := patientJetStream(r.t, r.NC), m.Names.OutcomesDurable(scan[string](r.t, r.Env, `select source_id::text from mesh.meta`))
	durable, err := js.Consumer(r.t.Context(), m.Names.OutcomesStream(), name)
	if err == nil {
		config := durable.CachedInfo().Config
		delete(config.Metadata, "mesh.database")
		_, err = js.UpdateConsumer(r.t.Context(), m.Names.OutcomesStream(), config)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

func TestDetachedCloneHandsOverNoEventOfItsOriginal(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	_, stop := l.Relay(outbox.RelayConfig{})
	l.writeUnowned(3)
	stop()
	l.exec(`update mesh.meta set lease_until = null`)
	if _, err := outbox.DefaultSchema.Detach(t.Context(), l.Pool); err != nil {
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
	if err := outbox.DefaultSchema.RestoreMeta(t.Context(), connect(t, l.Pool.Config().ConnString()), source); err != nil {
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
	before.trim()
	if err := before.Admin.Place(t.Context(), before.owner(true)); err != nil {
		t.Fatal(err)
	}
	before.AwaitCount(outbox.StatusDispatching, 3) // handed over
	ids = append(ids, before.write(3)...)
	before.AwaitCount(outbox.StatusDispatching, 6)
	stop()

	_, nc := natstest.Start(t)
	l := withTapFirst(t, meshtest.On(t, before.Pool, nc))
	l.Relay(outbox.RelayConfig{})
	ids = append(ids, l.writeUnowned(3)...)
	l.AwaitCount(outbox.StatusDispatched, 6)
	l.Handle(l.owner(true))
	l.requireHandled(true, append(ids, l.write(3)...)...)
}
