//go:build full

package delivery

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
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// What one consumer has not answered for keeps what lies behind it, as long as there is room.
//
//test:race
func TestStreamLosesItsBeginningUpToWhatSomebodyNeeds(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	js := fixture.RelayJetStream(t, env.NC)
	env.Relay(outbox.RelayConfig{StreamRetention: time.Second})
	var s fixture.Sink
	env.Handle(s.On("orders"), s.On("audit"))
	env.Write(fixture.Events("orders", 50)...)
	env.Write(fixture.Events("audit", 10)...)
	env.AwaitCount(outbox.StatusDispatched, 60)
	fixture.LeaveInStream(t, env, "waiting", 10) // nobody has handled these
	env.Write(fixture.Events("orders", 100)[50:]...)
	env.AwaitCount(outbox.StatusDispatched, 110)
	left := func() [3]uint64 {
		return [3]uint64{fixture.StreamCount(t, js, "mesh.events.orders.>"), fixture.StreamCount(t, js, "mesh.events.audit.>"), fixture.StreamCount(t, js, "mesh.events.waiting.>")}
	}
	meshtest.Await(t, "the stream's beginning to go", func() bool { return left() == [3]uint64{50, 0, 10} })
}

// An hour's worth of handled messages stays for `jetmesh recover`, unless they leave no room.
func TestHandledMessagesStayForAWhileUnlessTheStreamIsFull(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	js := fixture.RelayJetStream(t, env.NC)
	_, stop := env.Relay(outbox.RelayConfig{})
	var s fixture.Sink
	env.Handle(s.On("orders"))
	big := fixture.Events("orders", 20)
	for i := range big {
		big[i].Payload = fmt.Appendf(nil, "%q", strings.Repeat("x", 50_000))
	}
	env.Write(big...)
	env.AwaitCount(outbox.StatusDispatched, 20)
	info, err := js.StreamInfo("MESH_EVENTS")
	if err != nil {
		t.Fatal(err)
	}
	if info.State.Msgs != 20 {
		t.Errorf("%d messages left", info.State.Msgs)
	}
	// A relay that has not seen the new size fills the stream for a slow handler, and then cuts and repeats what that holds.
	stop()
	limitEvents(t, env.NC, int64(info.State.Bytes)+100) // no room for another
	relay, _ := env.Relay(outbox.RelayConfig{})
	more := fixture.Events("orders", 40)[20:]
	for i := range more {
		more[i].Payload = big[0].Payload
	}
	env.Write(more...)
	env.AwaitCount(outbox.StatusDispatched, 40)
	if stats := relay.Stats(); stats.Parked > 0 || s.Count() != 40 || len(s.Twice()) > 0 {
		t.Errorf("stats %+v, handled %d, twice %v; want none parked, 40 handled, none twice", stats, s.Count(), s.Twice())
	}
}

// A purge of much at once would block publishers.
func TestTrimmingGoesInSlices(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		js := fixture.RelayJetStream(t, env.NC)
		var s fixture.Sink
		_, stop := env.Handle(s.On("orders"))
		_, stopRelay := env.Relay(outbox.RelayConfig{})
		fixture.InsertBulk(t, env, "orders", 10, 1_200)
		env.AwaitCount(outbox.StatusDispatched, 1_200)
		stop()
		stopRelay()
		purges, err := env.NC.SubscribeSync("$JS.EVENT.ADVISORY.API")
		if err != nil {
			t.Fatal(err)
		}
		env.Relay(outbox.RelayConfig{StreamRetention: time.Second})
		meshtest.Await(t, "the stream to be trimmed", func() bool { return fixture.StreamCount(t, js, "mesh.events.orders.>") == 0 })
		for n := 0; n < 3; {
			msg, err := purges.NextMsg(meshtest.Patience)
			if err != nil {
				t.Fatalf("%d purges for 1,200 messages: %v", n, err)
			}
			if strings.Contains(string(msg.Data), "STREAM.PURGE") {
				n++
			}
		}
	})
}

// One message at the stream's beginning that nobody answers for keeps no other event out, and arrives all the same.
func TestUnansweredMessageLeavesRoomForOthers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flow string // the consumer of the others
		// wait leaves a message at the beginning, and returns what sees it arrive.
		wait func(*testing.T, *meshtest.Env) (arrive func())
	}{
		"a retry":                                  {"orders", waitForRetry},
		"an owner that is away":                    {"orders", waitForOwner},
		"an ordered owner that is away":            {"orders", waitForOrdered},
		"an ordered one, among others in order":    {"ordered", waitForOrdered},
		"an owner that is away, of another outbox": {"orders", waitForOther},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			limitEvents(t, env.NC, 3<<20)
			env.Relay(outbox.RelayConfig{})
			arrive := c.wait(t, env)
			sub := new(fixture.Sink).On(c.flow)
			sub.Unordered = c.flow != "ordered"
			env.Handle(sub)
			more := make([]mesh.Event, 20)
			for range 10 {
				for i := range more {
					more[i] = meshtest.Event(c.flow)
					more[i].Payload = fmt.Appendf(nil, "%q", strings.Repeat("x", 50_000))
				}
				env.Write(more...)
			}
			meshtest.Await(t, "the others to be dispatched", func() bool {
				return scan[int](t, env, `select count(*) from mesh.outbox where consumer = $1 and status = 'dispatched'`, c.flow) == 200
			})
			arrive()
		})
	}
}

func waitForRetry(t *testing.T, env *meshtest.Env) (arrive func()) {
	var mended atomic.Bool
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		if mended.Load() {
			return nil
		}
		return errors.New("not yet")
	})
	sub.MaxAttempts = 1000
	sub.Backoff = mesh.Backoff{Base: time.Second, Cap: time.Second}
	env.Handle(sub)
	id := env.Write(meshtest.Event("mail"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)
	return func() {
		mended.Store(true)
		env.AwaitStatus(id, outbox.StatusDispatched)
	}
}

func waitForOwner(t *testing.T, env *meshtest.Env) (arrive func()) { return waitFor(t, env, false) }

func waitForOrdered(t *testing.T, env *meshtest.Env) (arrive func()) { return waitFor(t, env, true) }

func waitFor(t *testing.T, env *meshtest.Env, ordered bool) (arrive func()) {
	var s fixture.Sink
	sub := s.On("mail")
	sub.Unordered = !ordered
	_, stop := env.Handle(sub)
	env.AwaitStatus(env.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
	stop()
	id := env.Write(meshtest.Event("mail"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatching)
	return func() {
		env.Handle(sub)
		env.AwaitStatus(id, outbox.StatusDispatched)
	}
}

// The other outbox has no relay while the stream loses its beginning; the one that comes later does not wait for its claim timeout.
func waitForOther(t *testing.T, env *meshtest.Env) (arrive func()) {
	other := *env
	other.Pool = pgtest.Pool(t, meshtest.Migrate)
	_, stop := other.Relay(outbox.RelayConfig{})
	wait := waitForOwner(t, &other)
	stop()
	return func() {
		other.Relay(outbox.RelayConfig{})
		wait()
	}
}

// large are events of 50 KB.
func large(consumer string, n int) []mesh.Event {
	all := make([]mesh.Event, n)
	for i := range all {
		all[i] = meshtest.Event(consumer)
		all[i].Payload = fmt.Appendf(nil, "%q", strings.Repeat("x", 50_000))
	}
	return all
}

// The stream holds half of the source's events.
func TestTapThatIsDownWhileTheStreamIsTrimmedMissesNothing(t *testing.T) {
	t.Parallel()
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered=", ordered), func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			limitEvents(t, env.NC, 3<<20)
			var mu sync.Mutex
			var got, want []string
			tap := mesh.Tap("audit", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
				mu.Lock()
				defer mu.Unlock()
				got = append(got, d.ID)
				return nil
			}))
			tap.Unordered = !ordered
			m, _ := env.Handle(meshtest.Unordered(fixture.PlainHandler("orders")))
			requireNoError(t, engine.Of(m).Place(t.Context(), tap))
			env.Relay(outbox.RelayConfig{StreamRetention: time.Second})
			for range 6 {
				for _, w := range env.Write(large("orders", 20)...) {
					want = append(want, w.Row.ID)
				}
			}
			awaitRows(t, env, "orders", outbox.StatusDispatched, len(want))

			env.Handle(tap)
			awaitRows(t, env, "audit-on-orders", outbox.StatusDispatched, len(want))
			mu.Lock()
			defer mu.Unlock()
			if !ordered {
				slices.Sort(got)
				slices.Sort(want)
				got = slices.Compact(got) // a trim may remove a message that is being handled
			}
			if !slices.Equal(got, want) {
				t.Errorf("the tap has handled %d events, want the %d that were written", len(got), len(want))
			}
		})
	}
}

// A subscription that nobody serves takes a part of the stream, however large its events are; the others wait in their rows. So it is also
// when it has filled the stream before that was made smaller.
func TestAbandonedSubscriptionLeavesRoomForOthers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ ordered, filled bool }{
		"from the beginning": {}, "in order": {ordered: true}, "after it had filled the stream": {filled: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			_, stopRelay := env.Relay(outbox.RelayConfig{})
			var s, lazy fixture.Sink
			late := lazy.On("lazy")
			late.Unordered = !c.ordered
			_, stop := env.Handle(late)
			env.AwaitStatus(env.Write(meshtest.Event("lazy"))[0].Row.ID, outbox.StatusDispatched)
			stop()
			const n = 80
			if !c.filled { // a relay shares the size that it has seen
				stopRelay()
				limitEvents(t, env.NC, 3<<20)
				env.Relay(outbox.RelayConfig{})
			}
			env.Write(large("lazy", n)...)
			if c.filled {
				env.AwaitCount(outbox.StatusDispatching, n)
				limitEvents(t, env.NC, int64(fixture.EventsInfo(t, env.NC).State.Bytes)+100)
			}
			env.Handle(s.On("orders"))
			for range 4 {
				env.Write(large("orders", n/4)...)
			}
			env.AwaitCount(outbox.StatusDispatched, 1+n)
			env.Handle(late)
			env.AwaitCount(outbox.StatusDispatched, 1+2*n)
			if n := len(lazy.Twice()) + len(s.Twice()); n > 0 {
				t.Errorf("%d events came twice", n)
			}
		})
	}
}
