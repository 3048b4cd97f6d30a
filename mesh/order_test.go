//go:build full

package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/testkit/faketime"
	"jetmesh/mesh"
)

// inOrder is the subscription of these tests.
func inOrder(fn mesh.Handler) mesh.Subscription {
	s := orders(fn)
	s.Ordered = true
	s.AckWait = ackWait
	return s
}

// runs notes the starts and ends of handlers by aggregate.
type runs struct {
	mu       sync.Mutex
	running  map[string]int
	overlaps int
	done     map[string][]string // event ids that succeeded
	starts   map[string]int      // by event id
}

func newRuns() *runs {
	return &runs{running: map[string]int{}, done: map[string][]string{}, starts: map[string]int{}}
}

func (r *runs) around(fn mesh.Handler) mesh.Handler {
	return func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		r.mu.Lock()
		r.starts[d.ID]++
		r.running[d.AggregateID]++
		if r.running[d.AggregateID] > 1 {
			r.overlaps++
		}
		r.mu.Unlock()
		err := fn(ctx, d)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.running[d.AggregateID]--
		if err == nil {
			r.done[d.AggregateID] = append(r.done[d.AggregateID], d.ID)
		}
		return err
	}
}

func (r *runs) of(aggregate string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.done[aggregate])
}

func (r *runs) started(ev mesh.Event) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.starts[ev.ID]
}

func ids(events []mesh.Event) (list []string) {
	for _, ev := range events {
		list = append(list, ev.ID)
	}
	return list
}

func succeed(context.Context, mesh.Delivery[[]byte]) error { return nil }

// Twenty aggregates with a handler that fails every third event twice.
//
//test:race
func TestOrderedRunsTheEventsOfAnAggregateOneByOneInOrder(t *testing.T) {
	t.Parallel()
	e := start(t)
	r := newRuns()
	sub := inOrder(r.around(func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.ID[0]%3 == 0 && d.Attempt <= 2 {
			return errBoom
		}
		return nil
	}))
	sub.AckWait = 30 * time.Second // nothing comes twice
	e.handle(sub)
	await(t, "the durable", func() bool { return e.durable("orders") != nil })
	want := map[string][]string{}
	for i := range 600 {
		ev := e.eventOf(fmt.Sprint("o-", i*i%20))
		e.publish(ev)
		want[ev.AggregateID] = append(want[ev.AggregateID], ev.ID)
	}
	for aggregate, list := range want {
		await(t, "aggregate "+aggregate, func() bool { return len(r.of(aggregate)) == len(list) })
		if !slices.Equal(r.of(aggregate), list) {
			t.Errorf("aggregate %s: handled %v, want %v", aggregate, r.of(aggregate), list)
		}
	}
	if r.overlaps > 0 {
		t.Errorf("%d handlers ran beside another of their aggregate", r.overlaps)
	}
	if info := e.durable("orders"); info.Config.Metadata["mesh.ordered"] != "true" {
		t.Errorf("metadata %v", info.Config.Metadata)
	}
}

// Ten thousand events wait behind one that fails. They hold up nobody else, take little memory, are
// counted, and go on in order as soon as an operator skips the head.
func TestBlockedAggregateWithManyFollowers(t *testing.T) {
	e, _ := onChild(t) // whose memory is not this process's
	const followers, size = 10_000, 4096
	r := newRuns()
	sub := inOrder(r.around(func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "blocked" && d.Type == ordered && len(d.Payload) == 1 {
			return errBoom
		}
		return nil
	}))
	sub.AckWait = 30 * time.Second
	sub.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
	p := e.handle(sub)
	head := e.eventOf("blocked")
	head.Payload = []byte("1")
	e.publish(head)
	rec := e.awaitRecord("orders", head.ID, 1)
	before := heap()
	payload := make([]byte, size)
	behind := e.publishAtOnce(followers, func(int) mesh.Event {
		ev := e.eventOf("blocked")
		ev.Payload = payload
		return ev
	})
	other := e.eventOf("free")
	e.publish(other)
	await(t, "the event of another aggregate", func() bool { return len(r.of("free")) == 1 })
	if n := e.durable("orders").NumAckPending; n < followers {
		t.Errorf("%d events are held, want all %d", n, followers)
	}
	if grown := heap() - before; grown > followers*size/2 {
		t.Errorf("%d MB for %d followers of %d bytes", grown>>20, followers, size)
	}

	observer := e.mesh(mesh.Config{})
	var blocked []mesh.BlockedKey
	await(t, "the number of followers", func() bool {
		var err error
		if blocked, err = observer.Blocked(t.Context(), "orders"); err != nil {
			t.Fatal(err)
		}
		return len(blocked) == 1 && blocked[0].Followers == followers
	})
	if b := blocked[0]; b.AggregateID != "blocked" || b.AggregateType != "order" || b.Head.EventID != head.ID || !b.NextRetryAt.Equal(rec.NextRetryAt) || !b.Since.Equal(rec.CreatedAt) {
		t.Errorf("blocked %+v", b)
	}

	rec, revision, err := observer.Record(t.Context(), "orders", head.ID)
	if err != nil {
		t.Fatal(err)
	}
	rec.Generation++
	rec.Status = mesh.RecordSkipped
	rec.NextRetryAt = time.Time{}
	rec.UpdatedAt = time.Now()
	if err := meshaccess.Engine(observer).Ledger.Decide(t.Context(), rec, revision); err != nil {
		t.Fatal(err)
	}
	for n := 1000; n <= followers; n += 1000 {
		await(t, "the followers", func() bool { return len(r.of("blocked")) >= n })
	}
	if !slices.Equal(r.of("blocked"), ids(behind)) {
		t.Error("the followers were not handled in order")
	}
	if n := r.started(head); n != 1 {
		t.Errorf("%d runs of the head, want 1", n)
	}
	if blocked, err := observer.Blocked(t.Context(), "orders"); err != nil || len(blocked) != 0 {
		t.Errorf("blocked %+v, %v", blocked, err)
	}
	p.stop()
}

func heap() int {
	runtime.GC()
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int(s.HeapAlloc)
}

// A head without retries left is dead, and its followers go on; until then they wait.
func TestExhaustedHeadLetsItsFollowersGoOn(t *testing.T) {
	t.Parallel()
	e := start(t)
	r := newRuns()
	var head mesh.Event
	sub := inOrder(r.around(func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.ID == head.ID {
			return errBoom
		}
		if n := r.started(head); n != 4 {
			t.Errorf("a follower ran after %d attempts of its head, want 4", n)
		}
		return nil
	}))
	sub.MaxAttempts = 4
	sub.Backoff = mesh.Backoff{Base: soon, Cap: soon}
	sub.AckWait = time.Hour // a failure after a stall of AckWait does not count
	e.bind(sub)
	head = e.eventOf("o")
	follower := e.eventOf("o")
	e.publish(head)
	seq := e.publish(follower)
	e.handle(sub)
	e.awaitSettled("orders", seq)
	if !slices.Equal(r.of("o"), []string{follower.ID}) || r.started(head) != 4 || len(e.deadLetters()) != 1 {
		t.Errorf("handled %v, head %d times, %d dead letters", r.of("o"), r.started(head), len(e.deadLetters()))
	}
}

// A handler that was given up at its timeout keeps its aggregate, and no other.
func TestNoFollowerRunsBesideAHandlerThatWasGivenUp(t *testing.T) {
	bubble(t, func(t *testing.T, e *env) {
		r := newRuns()
		fn, started, release := hung(t, succeed)
		sub := inOrder(r.around(fn))
		sub.Timeout = 100 * time.Millisecond
		sub.MaxAttempts = 1
		sub.AckWait = time.Hour // a failure after a stall of AckWait does not count
		e.handle(sub)
		bad := e.publishBad(2)
		if o := e.awaitOutcome(bad[0].ID, 1); o.Code != mesh.CodeTimeout || !o.Exhausted {
			t.Errorf("outcome %+v", o)
		}
		await(t, "the hung event to be answered", func() bool { return e.durable("orders").NumAckPending == 1 })
		seq := e.publish(e.eventOf("good"))
		await(t, "the event of another aggregate", func() bool { return len(r.of("good")) == 1 })
		if n := len(started); n != 1 {
			t.Fatalf("%d handlers of the aggregate were started, want 1", n)
		}
		release()
		e.awaitSettled("orders", seq)
		if r.overlaps > 0 || r.started(bad[1]) != 1 {
			t.Errorf("%d overlaps, the follower ran %d times", r.overlaps, r.started(bad[1]))
		}
	})
}

// A process that stops hands over at once, with a head that waits and its followers.
func TestOrderedSubscriptionIsHandedOverInGoodOrder(t *testing.T) {
	t.Parallel()
	e := start(t)
	r := newRuns()
	fails := true
	var mu sync.Mutex
	sub := inOrder(r.around(func(_ context.Context, d mesh.Delivery[[]byte]) error {
		mu.Lock()
		defer mu.Unlock()
		if fails {
			return errBoom
		}
		return nil
	}))
	sub.AckWait = time.Hour
	sub.Backoff = mesh.Backoff{Base: 100 * time.Millisecond, Cap: 100 * time.Millisecond}
	sub.MaxAttempts = 1000 // the head would use up the default in half a second
	one := e.handle(sub)
	await(t, "the durable", func() bool { return e.durable("orders") != nil })
	var events []mesh.Event
	for range 50 {
		events = append(events, e.eventOf("o"))
		e.publish(events[len(events)-1])
	}
	e.awaitRecord("orders", events[0].ID, 1)
	await(t, "the followers to be taken", func() bool { return e.durable("orders").NumAckPending == 50 })
	e.handle(sub)
	one.stop()
	mu.Lock()
	fails = false
	mu.Unlock()
	await(t, "the other process to go on", func() bool { return len(r.of("o")) == 50 }) // AckWait would be an hour
	if !slices.Equal(r.of("o"), ids(events)) || r.overlaps > 0 {
		t.Errorf("handled %v, want %v; %d overlaps", r.of("o"), ids(events), r.overlaps)
	}
}

// What somebody else took from the durable comes before its followers all the same.
func TestFollowersOfAMessageThatWentElsewhereWaitForIt(t *testing.T) {
	// On fake time, since a stall of AckWait would bring a message again.
	bubble(t, func(t *testing.T, e *env) {
		r := newRuns()
		sub := inOrder(r.around(succeed))
		e.bind(sub)
		first := e.eventOf("o")
		e.publish(first)
		c, err := e.js.Consumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Next(); err != nil { // and says nothing about it any more
			t.Fatal(err)
		}
		second := e.eventOf("o")
		e.publish(second)
		e.handle(sub)
		await(t, "both", func() bool { return len(r.of("o")) == 2 })
		third := e.eventOf("o")
		e.publish(third)
		await(t, "the third", func() bool { return len(r.of("o")) == 3 })
		if want := ids([]mesh.Event{first, second, third}); !slices.Equal(r.of("o"), want) {
			t.Errorf("handled %v, want %v", r.of("o"), want)
		}
		// The same while the process works.
		stolen := make(chan int, 1)
		go func() {
			n := 0
			if batch, err := c.Fetch(3, jetstream.FetchMaxWait(patience)); err == nil {
				for range batch.Messages() {
					n++
				}
			}
			stolen <- n
		}()
		await(t, "the thief to wait", func() bool { return e.durable("orders").NumWaiting == 2 })
		var more []mesh.Event
		for range 100 {
			more = append(more, e.eventOf("stolen"))
			e.publish(more[len(more)-1])
		}
		if n := receive(t, "three messages to be stolen", stolen); n != 3 {
			t.Fatalf("%d messages were stolen, want 3", n)
		}
		await(t, "all of them", func() bool { return len(r.of("stolen")) == len(more) })
		if !slices.Equal(r.of("stolen"), ids(more)) {
			t.Errorf("handled %v, want %v", r.of("stolen"), ids(more))
		}
	})
}

// The server redelivers nothing while it has no pull request, however long AckWait is over.
func TestTakeoverOutlastsALostPullRequest(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		dropper := &pullDropper{server: faketime.NATS(t, natsd.Config{})}
		e := on(t, small, func(opts ...nats.Option) (*nats.Conn, error) {
			return mesh.Connect("nats://in-process", append(opts, nats.InProcessServer(dropper))...)
		})
		r := newRuns()
		sub := inOrder(r.around(succeed))
		e.bind(sub)
		c, err := e.js.Consumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders"))
		if err != nil {
			t.Fatal(err)
		}
		events := []mesh.Event{e.eventOf("o"), e.eventOf("o")}
		var held []jetstream.Msg
		for _, event := range events {
			e.publish(event)
			msg, err := c.Next()
			if err != nil {
				t.Fatal(err)
			}
			held = append(held, msg)
		}
		// The next pull request comes after 5 s. It gets the follower at once, and the head a second later.
		if err := held[0].NakWithDelay(6 * time.Second); err != nil {
			t.Fatal(err)
		}
		dropper.armed.Store(true)
		e.handle(sub)
		await(t, "both", func() bool { return len(r.of("o")) == 2 })
		if !slices.Equal(r.of("o"), ids(events)) {
			t.Errorf("handled %v, want %v", r.of("o"), ids(events))
		}
	})
}

func TestSettingAndDurableMustAgreeAboutOrder(t *testing.T) {
	t.Parallel()
	e := start(t)
	sub := inOrder(succeed)
	sub.Ordered = false
	e.bind(sub)
	if err := e.runError(inOrder(succeed)); !strings.Contains(err.Error(), "jetmesh subs set orders --ordered") {
		t.Errorf("an ordered process of an unordered subscription: %v", err)
	}
	e = start(t)
	other := mesh.Handle(mesh.RawRoute("orders", "order.paid"), succeed)
	e.handle(inOrder(succeed), other)
	await(t, "the ordered durable of two handlers, one of which leaves it open", func() bool {
		c := e.durable("orders")
		return c != nil && c.Config.Metadata["mesh.ordered"] == "true"
	})
}

// A message that the last holder acks after the new one has counted it never comes again. The new holder counts anew, also while
// new messages keep coming.
func TestTrafficDoesNotProlongTheDoubtOfANewHolder(t *testing.T) {
	bubble(t, func(t *testing.T, e *env) {
		r := newRuns()
		sub := withoutAckWait(inOrder(r.around(succeed)))
		e.bind(sub)
		first := e.eventOf("o")
		e.publish(first)
		c, err := e.js.Consumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders"))
		if err != nil {
			t.Fatal(err)
		}
		msg, err := c.Next()
		if err != nil {
			t.Fatal(err)
		}
		e.publishRaw(e.recordSubject("orders", "order")+".lease", nil, []byte(`{"holder":"x","instance":"gone","epoch":9}`))
		second := e.eventOf("o")
		e.publish(second)
		// No recall comes before the ack while the durable is paused.
		if _, err := e.js.PauseConsumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders"), time.Now().Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		e.handle(sub)
		e.awaitPull("orders")
		if err := msg.DoubleAck(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := e.js.ResumeConsumer(t.Context(), e.EventsStream(), e.OwnerDurable("orders")); err != nil {
			t.Fatal(err)
		}
		await(t, "the follower", func() bool {
			e.publish(e.eventOf("busy"))
			return len(r.of("o")) == 1
		})
		if want := []string{second.ID}; !slices.Equal(r.of("o"), want) {
			t.Errorf("handled %v, want %v", r.of("o"), want)
		}
	})
}

// Many aggregates, one aggregate, and an unordered subscription beside them.
func BenchmarkOrdered(b *testing.B) {
	for _, c := range []struct {
		name       string
		aggregates int
		ordered    bool
	}{{"1000 aggregates", 1000, true}, {"1 aggregate", 1, true}, {"unordered", 1000, false}} {
		b.Run(c.name, func(b *testing.B) {
			e := start(b)
			var left sync.WaitGroup
			left.Add(b.N)
			sub := inOrder(func(context.Context, mesh.Delivery[[]byte]) error { left.Done(); return nil })
			sub.Ordered = c.ordered
			sub.AckWait = 0
			e.bind(sub)
			e.publishAtOnce(b.N, func(i int) mesh.Event { return e.eventOf(fmt.Sprint("o-", i%c.aggregates)) })
			b.ResetTimer()
			e.handle(sub)
			left.Wait()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "events/s")
		})
	}
}

// The standby takes over without binding again, so it learns of the new stream only while a head waits for its retry.
func TestStandbyFromBeforeALostStreamKeepsTheOrder(t *testing.T) {
	bubble(t, func(t *testing.T, e *env) {
		r := newRuns()
		head, follower := e.eventOf("o"), e.eventOf("o")
		sub := inOrder(r.around(func(_ context.Context, d mesh.Delivery[[]byte]) error {
			if d.ID == head.ID && d.Attempt <= 5 {
				return errBoom
			}
			return nil
		}))
		sub.AckWait = ackWait
		sub.Backoff = mesh.Backoff{Base: time.Second, Cap: time.Second}
		sub.MaxAttempts = 1000
		active := e.handle(sub)
		e.awaitFinal(e.publishMany(1, "orders")[0].ID)
		standby := e.mesh(mesh.Config{})
		e.handleOn(standby, sub)
		if err := errors.Join(standby.WaitStarted(t.Context()), e.js.DeleteStream(t.Context(), e.EventsStream()),
			e.mesh(mesh.Config{}).ApplyTopology(t.Context(), small), e.mesh(mesh.Config{}).Place(t.Context(), sub)); err != nil {
			t.Fatal(err)
		}
		active.stop()
		e.publish(head)
		e.publish(follower)
		e.awaitRecord("orders", head.ID, 1)
		e.deleteDurable(e.OwnerDurable("orders"))
		await(t, "the follower", func() bool { return slices.Contains(r.of("o"), follower.ID) })
		if got := r.of("o"); got[0] != head.ID {
			t.Errorf("handled %v, want the head first", got)
		}
	})
}

// The stream is lost and made again while a head waits for its retry: what waits behind it here may not go on, and what
// stands at the head's place now is another event.
func TestHeadThatIsLostWithItsStreamDoesNotFreeItsFollowers(t *testing.T) {
	bubble(t, func(t *testing.T, e *env) {
		r := newRuns()
		var fail atomic.Bool
		fail.Store(true)
		sub := inOrder(r.around(func(_ context.Context, d mesh.Delivery[[]byte]) error {
			if fail.Load() && d.AggregateID == "o" {
				return errBoom
			}
			return nil
		}))
		sub.AckWait = ackWait
		sub.Backoff = mesh.Backoff{Base: 300 * time.Millisecond, Cap: 300 * time.Millisecond}
		sub.MaxAttempts = 1000 // the head would use up the default in a second or two
		e.handle(sub)
		await(t, "the durable", func() bool { return e.durable("orders") != nil })
		head, follower, other := e.eventOf("o"), e.eventOf("o"), e.eventOf("other")
		e.publish(head)
		e.publish(follower)
		e.awaitRecord("orders", head.ID, 1)
		if err := e.js.DeleteStream(t.Context(), e.EventsStream()); err != nil {
			t.Fatal(err)
		}
		if err := e.mesh(mesh.Config{}).ApplyTopology(t.Context(), small); err != nil {
			t.Fatal(err)
		}
		e.publish(other) // where the head stood
		fail.Store(false)
		await(t, "the other event", func() bool { return len(r.of("other")) == 1 })
		if got := r.of("o"); slices.Contains(got, follower.ID) {
			t.Errorf("handled %v although the head was not", got)
		}
		e.publish(head) // as a relay does
		e.publish(follower)
		await(t, "the follower", func() bool { return slices.Contains(r.of("o"), follower.ID) })
		if got := r.of("o"); got[0] != head.ID || slices.Contains(got, other.ID) || slices.Contains(r.of("other"), head.ID) {
			t.Errorf("handled %v, and %v", got, r.of("other"))
		}
	})
}
