//go:build full

package recovery

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A refill that deletes an event's note runs the event again, however late an earlier run records its success.
func TestRefillThatForgetsANoteIsNotAnsweredByAnEarlierRun(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := fixture.WithEffects(t)
		env.Relay(outbox.RelayConfig{})
		for _, kind := range []string{"owner", "tap"} {
			r := newResender(t, env, kind+"-finishing", kind == "tap", 1, 3)
			r.resend(env.Pool)
			r.resendBeforeTheRunEnds()
			r.wantEffects(3)

			r = newResender(t, env, kind+"-reconnecting", kind == "tap", 0, 2)
			r.resend(env.Pool)
			r.check(env.NC.ForceReconnect())
			time.Sleep(time.Second)
			r.resendBeforeTheRunEnds()
			r.wantEffects(3)

			r = newResender(t, env, kind+"-overtaken", kind == "tap", 1, 0)
			cfg := env.Pool.Config()
			cfg.ConnConfig.Tracer = &beforeNotesAreDeleted{do: sync.OnceFunc(func() { r.resend(env.Pool) })}
			slow, err := pgxpool.NewWithConfig(t.Context(), cfg)
			r.check(err)
			r.resend(slow)
			slow.Close()
			r.wantEffects(3)
		}
	})
}

// A resender has a subscription with one event.
type resender struct {
	t        *testing.T
	env      *meshtest.Env
	mesh     *mesh.Mesh
	name, id string
	release  chan struct{}
}

// newResender lets the first runs of the event fail. The run with the number held stops after its commit.
func newResender(t *testing.T, env *meshtest.Env, name string, tap bool, failures, held int32) *resender {
	r := &resender{t: t, env: env, name: name, release: make(chan struct{})}
	var runs atomic.Int32
	env.Mesh.Middleware = []mesh.Middleware{func(ctx context.Context, _ mesh.Delivery[[]byte], next func(context.Context) error) error {
		n := runs.Add(1)
		if n <= failures {
			return errors.New("not yet")
		}
		err := next(ctx)
		if n == held {
			<-r.release
		}
		return err
	}}
	sub := outbox.Handle(outbox.New(env.Pool), mesh.RawRoute(name, mesh.AnyType), fixture.Effect)
	if tap {
		sub = mesh.Tap(name, sub)
	}
	r.mesh, _ = env.Handle(fixture.QuickRetries(sub))
	r.id = env.Write(meshtest.Event(name))[0].Row.ID
	meshtest.Await(t, "the first effect", func() bool { return fixture.EffectsOf(t, env, r.id) == 1 })
	time.Sleep(2 * time.Second)
	return r
}

func (r *resender) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("%s: %v", r.name, err)
	}
}

func (r *resender) resend(inbox *pgxpool.Pool) {
	r.t.Helper()
	opts := operator.RefillOptions{ForgetNotes: true, Inbox: operator.Database{DB: inbox}}
	done, err := fixture.Operator(r.env, r.mesh).Refill(r.t.Context(), r.name, r.name, time.Now().Add(-time.Hour), time.Now().Add(time.Hour), opts)
	r.check(err)
	if want := (operator.Refilled{Published: 1, Forgotten: 1}); done != want {
		r.t.Errorf("%s: %+v, want %+v", r.name, done, want)
	}
	time.Sleep(time.Second)
}

// resendBeforeTheRunEnds uses a pause, so that the refill's message arrives after the held run has ended.
func (r *resender) resendBeforeTheRunEnds() {
	r.t.Helper()
	_, err := engine.Of(r.mesh).Registry.PauseSubscription(r.t.Context(), r.name, time.Now().Add(time.Hour), "")
	r.check(err)
	r.resend(r.env.Pool)
	close(r.release)
	time.Sleep(time.Second)
	_, err = engine.Of(r.mesh).Registry.ResumeSubscription(r.t.Context(), r.name)
	r.check(err)
}

func (r *resender) wantEffects(want int) {
	r.t.Helper()
	time.Sleep(5 * time.Second)
	if got := fixture.EffectsOf(r.t, r.env, r.id); got != want {
		r.t.Errorf("%s: %d effects, want %d", r.name, got, want)
	}
}

// beforeNotesAreDeleted is a pgx tracer.
type beforeNotesAreDeleted struct {
	do func()
}

func (b *beforeNotesAreDeleted) TraceBatchStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	if slices.ContainsFunc(data.Batch.QueuedQueries, func(q *pgx.QueuedQuery) bool { return strings.Contains(q.SQL, "delete from") }) {
		b.do()
	}
	return ctx
}

func (*beforeNotesAreDeleted) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (*beforeNotesAreDeleted) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)     {}
func (*beforeNotesAreDeleted) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}

func (*beforeNotesAreDeleted) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}
