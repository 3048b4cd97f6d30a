//go:build full

package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/internal/testkit/fixture"
)

// A lateOwner is a mesh in which a tap takes the consumer orders, and its owner has not started yet.
type lateOwner struct {
	*meshtest.Env
	Admin *mesh.Mesh
	t     *testing.T
	tap   fixture.Sink

	mu      sync.Mutex
	handled []string // ids, as the owner succeeded with them
}

func withTapFirst(t *testing.T, env *meshtest.Env) *lateOwner {
	l := &lateOwner{Env: env, t: t}
	l.Admin, _ = env.Handle(mesh.Tap("audit", l.tap.On("orders")))
	l.awaitDurable("tap_audit")
	return l
}

func (l *lateOwner) awaitDurable(name string) {
	meshtest.Await(l.t, "durable "+name, func() bool {
		_, found, _ := l.Admin.Durable(l.t.Context(), name)
		return found
	})
}

func (l *lateOwner) write(n int) (ids []string) {
	for _, w := range l.Write(slices.Repeat([]mesh.Event{meshtest.Event("orders")}, n)...) {
		ids = append(ids, w.Row.ID)
	}
	return ids
}

// writeUnowned returns when the rows are marked and the tap has the events.
func (l *lateOwner) writeUnowned(n int) []string {
	ids := l.write(n)
	meshtest.Await(l.t, "unowned rows", func() bool {
		return scan[int](l.t, l.Env, `select count(*) from mesh.outbox where unowned and id = any($1)`, ids) == n &&
			!slices.ContainsFunc(ids, func(id string) bool { return !l.tap.Has(id) })
	})
	return ids
}

func (l *lateOwner) stream() jetstream.Stream {
	stream, err := fixture.PatientJetStream(l.t, l.NC).Stream(l.t.Context(), "MESH_EVENTS")
	if err != nil {
		l.t.Fatal(err)
	}
	return stream
}

func (l *lateOwner) trim() {
	if err := l.stream().Purge(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lateOwner) exec(statement string, args ...any) {
	if _, err := l.Pool.Exec(l.t.Context(), statement, args...); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lateOwner) owner(ordered bool) mesh.Subscription {
	s := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.handled = append(l.handled, d.ID)
		return nil
	})
	s.Ordered = ordered
	return s
}

// requireHandled waits until the owner has settled the events and has no message left. It must have handled just these, once each.
func (l *lateOwner) requireHandled(ordered bool, ids ...string) {
	l.t.Helper()
	meshtest.Await(l.t, "the owner to settle the events", func() bool {
		return scan[int](l.t, l.Env, `select count(*) from mesh.outbox where status = 'dispatched' and attempt > 0 and unowned is not true and id = any($1)`, ids) == len(ids) &&
			scan[bool](l.t, l.Env, `select unowned_from = '{}' from mesh.meta`)
	})
	meshtest.Await(l.t, "all messages to be acked", func() bool {
		list, err := l.Admin.Durables(l.t.Context())
		return err == nil && !slices.ContainsFunc(list, func(d mesh.Durable) bool { return d.Lag() > 0 })
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	got, want := slices.Clone(l.handled), slices.Clone(ids)
	if !ordered {
		slices.Sort(got)
		slices.Sort(want)
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("the owner handled %d events, want %d, once each and ordered = %t", len(got), len(want), ordered)
	}
	if twice := l.tap.Twice(); len(twice) > 0 {
		l.t.Errorf("the tap got %d events twice", len(twice))
	}
}

// The first events are trimmed, the next are still in the stream, and the last are written while the owner starts.
func TestLateOwnerGetsUnownedEventsOnce(t *testing.T) {
	t.Parallel()
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered=", ordered), func(t *testing.T) {
			t.Parallel()
			l := withTapFirst(t, meshtest.New(t))
			l.Relay(outbox.RelayConfig{MaxLag: 700, Grace: fixture.LongGrace})
			ids := l.writeUnowned(1100)
			if row, _ := l.Row(ids[0]); row.Status != outbox.StatusDispatched || !row.Unowned {
				t.Errorf("status %s, unowned %t", row.Status, row.Unowned)
			}
			l.trim()
			ids = append(ids, l.writeUnowned(30)...)
			l.Handle(l.owner(ordered))
			meshtest.Await(t, "the first row to be handed over", func() bool {
				ids = append(ids, l.write(1)...)
				row, _ := l.Row(ids[0])
				return !row.Unowned
			})
			ids = append(ids, l.write(5)...)
			l.requireHandled(ordered, ids...)
			if l.tap.Count() != len(ids) {
				t.Errorf("the tap got %d of %d events", l.tap.Count(), len(ids))
			}
		})
	}
}

func TestHandoverLeavesUnmarkedAndErasedRowsAlone(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	l.Relay(outbox.RelayConfig{})
	ids := l.writeUnowned(4)
	l.trim()
	l.exec(`update mesh.outbox set unowned = null where id = $1`, ids[0]) // a stored row may lack the mark
	l.exec(`update mesh.outbox set payload = '', content_type = $2 where id = $1`, ids[1], mesh.ErasedContentType)
	l.exec(`update mesh.outbox set payload = '' where id = $1`, ids[2])
	l.Handle(l.owner(true))
	l.requireHandled(true, ids[3])
	for _, id := range ids[:3] {
		if row, _ := l.Row(id); row.Status != outbox.StatusDispatched || row.Generation != 0 {
			t.Errorf("status %s, generation %d", row.Status, row.Generation)
		}
	}
}

func TestHandedOverEventsAreRetriedAndReplayed(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	l.Relay(outbox.RelayConfig{})
	ids := l.writeUnowned(2)
	var mended atomic.Bool
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		if mended.Load() {
			return nil
		}
		return errors.New("not yet")
	})
	sub.MaxAttempts = 3
	sub.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	l.Handle(sub)
	for _, id := range ids {
		meshtest.Await(t, "the last attempt", func() bool {
			row, attempts := l.Row(id)
			return row.Status == outbox.StatusFailed && row.NextRetryAt == nil && len(attempts) == 3 && !row.Unowned
		})
	}
	mended.Store(true)
	op := outbox.Operator{DB: l.Pool, Mesh: l.Admin}
	letter, err := l.Admin.DeadLetter(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := op.ReplayDead(t.Context(), 1, outbox.Action{}); err != nil {
		t.Fatal(err)
	}
	if _, err := op.Replay(t.Context(), ids[1-slices.Index(ids, letter.ID)], outbox.Action{}); err != nil {
		t.Fatal(err)
	}
	l.AwaitCount(outbox.StatusDispatched, 2)
}

// The stream may hold outcomes of unowned messages. Messages without the header make them here, since the handler runs.
func TestOwnerThatHandlesFirstMessagesGetsNoSecond(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	_, stop := l.Relay(outbox.RelayConfig{})
	ids := l.writeUnowned(20)
	stop()
	stream, js := l.stream(), fixture.PatientJetStream(t, l.NC)
	for i, id := range ids[10:] {
		raw, err := stream.GetMsg(t.Context(), uint64(11+i))
		if err != nil {
			t.Fatal(err)
		}
		e, _ := mesh.ParseMessage(raw.Header, raw.Data)
		ack, err := js.PublishMsg(t.Context(), e.Message(l.Admin.Names.ReplaySubject("orders", e.Consumer, e.Type), "first "+id))
		if err != nil {
			t.Fatal(err)
		}
		l.exec(`update mesh.outbox set stream_seq = $2 where id = $1`, e.ID, ack.Sequence)
	}
	l.Handle(l.owner(false))
	meshtest.Await(t, "outcomes that wait for a relay", func() bool {
		d, _, _ := l.Admin.Durable(t.Context(), "own_orders")
		return d.AckFloor == 30
	})
	l.Relay(outbox.RelayConfig{})
	l.requireHandled(false, ids...)
	if n := scan[int](t, l.Env, `select count(*) from mesh.outbox where generation > 0`); n != 10 {
		t.Errorf("%d rows were handed over, want the 10 without an outcome", n)
	}
}

// A killed relay has published events for taps, and has not marked their rows.
func TestOwnerGetsUnownedEventsWhoseRowsWereNotMarked(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	_, stop := l.Relay(outbox.RelayConfig{})
	ids := l.writeUnowned(20)
	stop()
	l.exec(`update mesh.outbox set status = 'pending', unowned = null, published_at = null, settled_at = null, stream_seq = null where id = any($1)`, ids[10:])
	l.exec(`update mesh.meta set relay_low = 0`)
	l.Handle(l.owner(true))
	l.awaitDurable("own_orders")
	ids = append(ids, l.write(5)...)
	l.Relay(outbox.RelayConfig{Grace: fixture.LongGrace})
	l.requireHandled(true, ids...)
}

// A locked row stops the first relay's handover halfway.
func TestNextRelayFinishesAHandover(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	_, stop := l.Relay(outbox.RelayConfig{})
	ids := l.writeUnowned(20)
	tx := fixture.LockRow(t, l.Env, ids[10])
	l.Handle(l.owner(true))
	l.AwaitCount(outbox.StatusPending, 19)
	ids = append(ids, l.write(5)...)
	stop()
	if err := tx.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	l.Relay(outbox.RelayConfig{Grace: fixture.LongGrace})
	l.requireHandled(true, ids...)
}

// The failing event lies before the unowned ones in the stream, and holds the owner's ack floor back.
func TestHandoverDoesNotWaitForTheRetryOfAnotherEvent(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	l.Relay(outbox.RelayConfig{})
	other := meshtest.Event("orders")
	other.ID = "not-from-an-outbox"
	other.Type = "order.broken"
	if _, err := fixture.PatientJetStream(t, l.NC).PublishMsg(t.Context(), other.Message(l.Admin.Names.EventSubject("orders", other.Type), other.ID)); err != nil {
		t.Fatal(err)
	}
	id := l.writeUnowned(1)[0]
	sub := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.ID == other.ID {
			return errors.New("broken")
		}
		return nil
	})
	sub.Backoff = mesh.Backoff{Base: time.Hour, Cap: time.Hour}
	l.Handle(sub)
	meshtest.Await(t, "the owner's success", func() bool {
		row, _ := l.Row(id)
		return row.Status == outbox.StatusDispatched && row.Attempt == 1
	})
}

func TestEachOutboxHandsOverItsOwnEvents(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	l := withTapFirst(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	second := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	l.Relay(outbox.RelayConfig{})
	second.Relay(outbox.RelayConfig{})
	l.writeUnowned(10)
	second.Write(fixture.Events("orders", 10)...)
	second.AwaitCount(outbox.StatusDispatched, 10)
	var owner fixture.Sink
	l.Handle(owner.On("orders"))
	for _, env := range []*meshtest.Env{l.Env, second} {
		meshtest.Await(t, "the owner's outcomes", func() bool {
			return scan[int](t, env, `select count(*) from mesh.outbox where status = 'dispatched' and attempt = 1`) == 10
		})
	}
	if owner.Count() != 20 || len(owner.Twice()) > 0 {
		t.Errorf("handled %d events, twice %v", owner.Count(), owner.Twice())
	}
}

// The owner has a durable but no process, so it does not pass the first messages.
func TestUnownedRowsOutliveTheRetentionOnceTheyHaveAnOwner(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	_, stop := l.Relay(outbox.RelayConfig{})
	ids := l.writeUnowned(2)
	stop()
	if err := l.Admin.Place(t.Context(), l.owner(false)); err != nil {
		t.Fatal(err)
	}
	l.exec(`update mesh.outbox set created_at = now() - interval '1 year', settled_at = now() - interval '1 year', unowned = nullif(id <> $1, false)`, ids[0])
	l.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the purge of the other row", func() bool {
		return scan[int](t, l.Env, `select count(*) from mesh.outbox where id = $1`, ids[0]) == 0
	})
	l.Handle(l.owner(false))
	l.requireHandled(false, ids[1])
}

// Rows that were handed over wait for the next owner, and do not keep newer events from the taps.
func TestHandoverOutlivesARemovedOwner(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	l.Relay(outbox.RelayConfig{MaxLag: 5})
	ids := l.writeUnowned(20)
	l.trim()
	if err := l.Admin.Place(t.Context(), l.owner(false)); err != nil {
		t.Fatal(err)
	}
	l.AwaitCount(outbox.StatusDispatching, 5)
	if err := l.Admin.RemoveSubscription(t.Context(), "orders", mesh.RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	ids = append(ids, l.writeUnowned(1)...)
	l.Handle(l.owner(false))
	l.requireHandled(false, ids...)
}

// A move puts an owner's replays behind its other messages.
func TestMoveOfAnOrderedOwnerWaitsForTheHandover(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	l.Relay(outbox.RelayConfig{})
	ids := l.writeUnowned(5)
	l.trim()
	if err := l.Admin.Place(t.Context(), l.owner(true)); err != nil {
		t.Fatal(err)
	}
	l.AwaitCount(outbox.StatusDispatching, 5)
	ids = append(ids, l.write(5)...)
	op := outbox.Operator{DB: l.Pool, Mesh: l.Admin}
	_, err := op.Move(t.Context(), mesh.Move{From: "orders", To: "sales", Wait: 100 * time.Millisecond}, outbox.MoveOptions{NoInbox: true})
	if refused := new(*mesh.ChangeError); !errors.As(err, refused) || !strings.Contains(err.Error(), "before it owned") {
		t.Fatalf("move: %v", err)
	}
	l.Handle(l.owner(true))
	if _, err := op.Move(t.Context(), mesh.Move{From: "orders", To: "sales"}, outbox.MoveOptions{NoInbox: true}); err != nil {
		t.Fatal(err)
	}
	next := l.owner(true)
	next.Name = "sales"
	l.Handle(next)
	l.requireHandled(true, ids...)
}

func TestMoveTakesAHandoverAlong(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	l.Relay(outbox.RelayConfig{MaxLag: 5})
	ids := l.writeUnowned(10)
	l.trim()
	if err := l.Admin.Place(t.Context(), l.owner(false)); err != nil {
		t.Fatal(err)
	}
	l.AwaitCount(outbox.StatusDispatching, 5)
	if _, err := (outbox.Operator{DB: l.Pool, Mesh: l.Admin}).Move(t.Context(), mesh.Move{From: "orders", To: "sales"}, outbox.MoveOptions{NoInbox: true}); err != nil {
		t.Fatal(err)
	}
	next := l.owner(false)
	next.Name = "sales"
	l.Handle(next)
	l.requireHandled(false, ids...)
}

func TestUnownedColumnIsAddedToStoredRows(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	conn := connect(t, env.Pool.Config().ConnString())
	if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn, 13, true); err != nil {
		t.Fatal(err)
	}
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	if _, err := conn.Exec(t.Context(), `update mesh.outbox set status = 'dispatched'`); err != nil {
		t.Fatal(err)
	}
	before, _ := env.Row(id) // a service may be deployed before the migration
	fixture.Migrate(t, conn)
	if after, _ := env.Row(id); before.Unowned || after.Unowned || after.Status != outbox.StatusDispatched {
		t.Errorf("before %+v, after %+v; want it dispatched and never unowned", before, after)
	}
}
