//go:build full

package handlers

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	osexec "os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tier"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func limitedTo(limit mesh.Limit, handle func()) mesh.Subscription {
	s := mesh.Handle(mesh.RawRoute("partner", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { handle(); return nil })
	s.Limit = limit
	s.Concurrency = 4
	return s
}

func writePartnerEvents(e *meshtest.Env, n int) {
	events := make([]mesh.Event, n)
	for i := range events {
		events[i] = meshtest.Event("partner")
		events[i].AggregateID = fmt.Sprint(i)
	}
	e.Write(events...)
	e.Relay(outbox.RelayConfig{})
}

func TestLimitHoldsOverAllProcesses(t *testing.T) {
	t.Parallel()
	for _, ordered := range []bool{false, true} {
		e := meshtest.New(t)
		var running atomic.Int32
		full, reached := context.WithCancel(t.Context())
		s := limitedTo(mesh.Limit{Concurrency: 3, Rate: 500}, func() {
			defer running.Add(-1)
			if n := running.Add(1); n == 3 {
				reached()
			} else if n > 3 {
				t.Errorf("ordered %v: %d handlers run at once", ordered, n)
			}
			<-full.Done()
			time.Sleep(20 * time.Millisecond) // the call to the partner
		})
		s.Unordered = !ordered
		for i := range 3 {
			e.Mesh.Instance = fmt.Sprint("process-", i)
			e.Handle(s)
		}
		writePartnerEvents(e, 40)
		e.AwaitCount(outbox.StatusDispatched, 40)
		reached()
	}
}

func TestLimitOfRateOutlivesItsProcess(t *testing.T) {
	t.Parallel()
	e := meshtest.New(t)
	var calls atomic.Int32
	s := limitedTo(mesh.Limit{Rate: 1, Per: time.Hour}, func() { calls.Add(1) })
	m, stop := e.Handle(s)
	writePartnerEvents(e, 3)
	e.AwaitCount(outbox.StatusDispatched, 1)
	stop()
	e.Handle(s)
	meshtest.Await(t, "the next process to be refused both events", func() bool {
		state, _, _, _ := engine.Documents{Mesh: m, Bucket: m.Names.FloorsBucket()}.Get(t.Context(), "limit.partner")
		return strings.Contains(string(state), `"running":0,"waiting":2`)
	})
	if n := calls.Load(); n != 1 {
		t.Errorf("%d calls within the hour", n)
	}
}

func TestHandlerThatAShutdownCancelsGivesItsSlotBack(t *testing.T) {
	t.Parallel()
	e := meshtest.New(t)
	e.Mesh.DrainTimeout = time.Millisecond
	running := make(chan struct{})
	s := mesh.Handle(mesh.RawRoute("partner", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
		close(running)
		<-ctx.Done()
		time.Sleep(100 * time.Millisecond) // it cleans up
		return ctx.Err()
	})
	next := limitedTo(mesh.Limit{Concurrency: 1}, func() {})
	next.AckWait = 10 * time.Minute // for this long, a slot that is not given back stays taken
	s.Limit = next.Limit
	s.AckWait = next.AckWait
	_, stop := e.Handle(s)
	writePartnerEvents(e, 1)
	<-running
	stop()
	e.Handle(next)
	e.AwaitCount(outbox.StatusDispatched, 1)
}

func init() { tier.RegisterChildMain(limitChildMain) }

// limitChildMain takes the only slot and keeps it until it is killed, or its parent is.
func limitChildMain() {
	url := os.Getenv("JETMESH_TEST_LIMIT_CHILD")
	if url == "" {
		return
	}
	nc, err := mesh.Connect(url)
	if err != nil {
		panic(err)
	}
	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		panic(err)
	}
	m.Handle(oneSlot(func() { fmt.Println("running"); select {} }))
	go func() { panic(engine.Of(m).Run(context.Background())) }()
	io.Copy(io.Discard, os.Stdin)
	os.Exit(1)
}

func oneSlot(handle func()) mesh.Subscription {
	s := limitedTo(mesh.Limit{Concurrency: 1}, handle)
	s.AckWait = 2 * time.Second
	return s
}

func TestLimitSurvivesAKilledProcess(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	e := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	child := osexec.CommandContext(t.Context(), os.Args[0])
	child.Env = append(os.Environ(), "JETMESH_TEST_LIMIT_CHILD="+server.URL())
	child.StdinPipe()
	out, _ := child.StdoutPipe()
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	writePartnerEvents(e, 12)
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	child.Process.Kill()
	child.Wait()
	e.Handle(oneSlot(func() {}))
	e.AwaitCount(outbox.StatusDispatched, 12)
}

func TestLimitHoldsThroughAnOutageOfNATS(t *testing.T) {
	t.Parallel()
	e, server := fixture.OnChild(t)
	var away atomic.Bool
	var calls atomic.Int32
	released, release := context.WithCancel(t.Context())
	defer release()
	s := limitedTo(mesh.Limit{Concurrency: 1}, func() {
		if away.Load() {
			t.Error("a handler started while NATS was away")
		}
		calls.Add(1)
		<-released.Done()
	})
	s.AckWait = 3 * time.Second
	e.Handle(s)
	writePartnerEvents(e, 6)
	meshtest.Await(t, "the first handler", func() bool { return calls.Load() > 0 })
	server.Kill()
	meshtest.Await(t, "the process to notice", func() bool { return !e.NC.IsConnected() })
	away.Store(true)
	release()
	time.Sleep(s.AckWait + time.Second) // the outage
	away.Store(false)
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	e.AwaitCount(outbox.StatusDispatched, 6)
}

func TestLimitWaitsForOtherProcessesAfterAnOutage(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	e := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	returning, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(returning.Close)
	m, _ := meshtest.On(t, e.Pool, returning).Handle(limitedTo(mesh.Limit{Concurrency: 1}, func() {}))
	bucket := engine.Documents{Mesh: m, Bucket: m.Names.FloorsBucket()}
	if _, err := bucket.Put(t.Context(), "limit.partner", []byte(`{"queue":[{"id":"silent","running":1,"seen":"2020-01-01T00:00:00Z"}]}`), 0, 0); err != nil {
		t.Fatal(err)
	}
	writes, err := nc.SubscribeSync(bucket.Subject("limit.partner"))
	if err := errors.Join(err, nc.Flush(), returning.ForceReconnect()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the reconnect", func() bool { return returning.Stats().Reconnects > 0 })
	writePartnerEvents(e, 1)
	e.AwaitCount(outbox.StatusDispatched, 1)
	first, err := writes.NextMsg(time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(first.Data), "silent") {
		t.Errorf("the first process to return took the slot of another: %s", first.Data)
	}
}
