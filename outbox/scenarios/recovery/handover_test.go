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

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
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
	l.awaitDurable("own_audit")
	return l
}

func (l *lateOwner) awaitDurable(name string) {
	meshtest.Await(l.t, "durable "+name, func() bool {
		_, found, _ := engine.Of(l.Admin).Registry.Durable(l.t.Context(), name)
		return found
	})
}

func (l *lateOwner) write(n int) (ids []string) {
	for _, w := range l.Write(slices.Repeat([]mesh.Event{meshtest.Event("orders")}, n)...) {
		ids = append(ids, w.Row.ID)
	}
	return ids
}

// writeUnowned returns when the rows are marked and the tap has settled its copies.
func (l *lateOwner) writeUnowned(n int) []string {
	ids := l.write(n)
	meshtest.Await(l.t, "unowned rows", func() bool {
		return scan[int](l.t, l.Env, `select count(*) from mesh.outbox where unowned and id = any($1)`, ids) == n
	})
	l.awaitCopies(ids)
	return ids
}

func (l *lateOwner) awaitCopies(ids []string) {
	const settled = `select count(*) from mesh.outbox where status = 'dispatched' and id in (select mesh.topic_copy_id(unnest($1::uuid[]), 'audit-on-orders', 0))`
	meshtest.Await(l.t, "the tap to settle its copies", func() bool { return scan[int](l.t, l.Env, settled, ids) == len(ids) })
}

// awaitOrders leaves out the tap's copies.
func (l *lateOwner) awaitOrders(status string, n int) {
	l.t.Helper()
	meshtest.Await(l.t, fmt.Sprintf("%d orders to be %s", n, status), func() bool {
		return scan[int](l.t, l.Env, `select count(*) from mesh.outbox where consumer = 'orders' and status = $1`, status) == n
	})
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
	s.Unordered = !ordered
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
		list, err := engine.Of(l.Admin).Registry.Durables(l.t.Context())
		return err == nil && !slices.ContainsFunc(list, func(d meshtype.Durable) bool { return d.Lag() > 0 })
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

// The last events are written while the owner starts.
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
			l.Handle(l.owner(ordered))
			meshtest.Await(t, "the first row to be handed over", func() bool {
				ids = append(ids, l.write(1)...)
				row, _ := l.Row(ids[0])
				return !row.Unowned
			})
			ids = append(ids, l.write(5)...)
			l.requireHandled(ordered, ids...)
			l.awaitCopies(ids)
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
	meshtest.Jobs(t)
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
	op := operator.Operator{DB: l.Pool, Mesh: l.Admin}
	letter, err := engine.Of(l.Admin).DeadLetters.DeadLetter(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := op.ReplayDead(t.Context(), 1, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	if _, err := op.Replay(t.Context(), ids[1-slices.Index(ids, letter.ID)], operator.Action{}); err != nil {
		t.Fatal(err)
	}
	l.awaitOrders(outbox.StatusDispatched, 2)
}

// A crash of Postgres has lost the marks of ten rows. The stream holds messages for five of them, which the owner skips.
func TestOwnerGetsUnownedEventsWhoseRowsWereNotMarked(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	_, stop := l.Relay(outbox.RelayConfig{})
	ids := l.writeUnowned(20)
	stop()
	l.exec(`update mesh.outbox set status = 'pending', unowned = null, published_at = null, settled_at = null where id = any($1)`, ids[10:])
	l.exec(`update mesh.meta set relay_low = 0`)
	for _, id := range ids[10:15] {
		storeUnownedMessage(t, l.Env, id)
	}
	l.Handle(l.owner(true))
	l.awaitDurable("own_orders")
	ids = append(ids, l.write(5)...)
	l.Relay(outbox.RelayConfig{Grace: fixture.LongGrace})
	l.requireHandled(true, ids...)
}

// storeUnownedMessage stores the message that 0.8 has sent for an event without an owner.
func storeUnownedMessage(t *testing.T, env *meshtest.Env, id string) (seq uint64) {
	row, _ := env.Row(id)
	row.Source = scan[string](t, env, `select source_id::text from mesh.meta`)
	m := env.NewMesh()
	msg := row.Message(m.Names.EventSubject(row.Consumer, row.Type), row.MsgID())
	msg.Header.Set(wire.HeaderUnowned, "true")
	ack, err := m.JetStream().PublishMsg(t.Context(), msg)
	requireNoError(t, err)
	return ack.Sequence
}

// A locked row stops the first relay's handover halfway.
func TestNextRelayFinishesAHandover(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	_, stop := l.Relay(outbox.RelayConfig{})
	ids := l.writeUnowned(20)
	tx := fixture.LockRow(t, l.Env, ids[10])
	l.Handle(l.owner(true))
	l.awaitOrders(outbox.StatusPending, 19)
	ids = append(ids, l.write(5)...)
	stop()
	if err := tx.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	l.Relay(outbox.RelayConfig{Grace: fixture.LongGrace})
	l.requireHandled(true, ids...)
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
	second.AwaitCount(outbox.StatusDispatched, 2*10)
	var owner fixture.Sink
	l.Handle(owner.On("orders"))
	for _, env := range []*meshtest.Env{l.Env, second} {
		meshtest.Await(t, "the owner's outcomes", func() bool {
			return scan[int](t, env, `select count(*) from mesh.outbox where consumer = 'orders' and status = 'dispatched' and attempt = 1`) == 10
		})
	}
	if owner.Count() != 20 || len(owner.Twice()) > 0 {
		t.Errorf("handled %d events, twice %v", owner.Count(), owner.Twice())
	}
}

// The owner has a durable but no process.
func TestUnownedRowsOutliveTheRetentionOnceTheyHaveAnOwner(t *testing.T) {
	t.Parallel()
	l := withTapFirst(t, meshtest.New(t))
	_, stop := l.Relay(outbox.RelayConfig{})
	ids := l.writeUnowned(2)
	stop()
	if err := engine.Of(l.Admin).Place(t.Context(), l.owner(false)); err != nil {
		t.Fatal(err)
	}
	l.exec(`update mesh.outbox set created_at = now() - interval '1 year', settled_at = now() - interval '1 year', unowned = nullif(id <> $1, false) where consumer = 'orders'`, ids[0])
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
	if err := engine.Of(l.Admin).Place(t.Context(), l.owner(false)); err != nil {
		t.Fatal(err)
	}
	l.awaitOrders(outbox.StatusDispatching, 5)
	if err := engine.Of(l.Admin).Registry.RemoveSubscription(t.Context(), "orders", meshtype.RemoveOptions{}); err != nil {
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
	requireNoError(t, engine.Of(l.Admin).Place(t.Context(), l.owner(true)))
	l.awaitOrders(outbox.StatusDispatching, 1)
	ids = append(ids, l.write(5)...)
	op := operator.Operator{DB: l.Pool, Mesh: l.Admin}
	_, err := op.Move(t.Context(), mesh.Move{From: "orders", To: "sales", Wait: 100 * time.Millisecond}, operator.MoveOptions{NoInbox: true})
	if refused := new(*mesh.ChangeError); !errors.As(err, refused) || !strings.Contains(err.Error(), "before it owned") {
		t.Fatalf("move: %v", err)
	}
	l.Handle(l.owner(true))
	if _, err := op.Move(t.Context(), mesh.Move{From: "orders", To: "sales"}, operator.MoveOptions{NoInbox: true}); err != nil {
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
	if err := engine.Of(l.Admin).Place(t.Context(), l.owner(false)); err != nil {
		t.Fatal(err)
	}
	l.awaitOrders(outbox.StatusDispatching, 5)
	if _, err := (operator.Operator{DB: l.Pool, Mesh: l.Admin}).Move(t.Context(), mesh.Move{From: "orders", To: "sales"}, operator.MoveOptions{NoInbox: true}); err != nil {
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
