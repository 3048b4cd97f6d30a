//go:build full

package mesh_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

func (e *env) putCheckpoint(durable string, f meshtype.Checkpoint) {
	e.t.Helper()
	data, err := json.Marshal(f)
	if err != nil {
		e.t.Fatal(err)
	}
	e.publishRaw("$KV."+e.FloorsBucket()+"."+durable, nil, data)
}

func (e *env) awaitCheckpoint(durable string, seq uint64) {
	e.t.Helper()
	await(e.t, fmt.Sprintf("checkpoint %d of %s", seq, durable), func() bool { return e.checkpoint(durable).Seq >= seq })
}

func (e *env) deleteDurable(name string) {
	e.t.Helper()
	if err := e.js.DeleteConsumer(e.t.Context(), e.EventsStream(), name); err != nil {
		e.t.Fatal(err)
	}
}

// makeDurable puts a durable there by hand.
func (e *env) makeDurable(cfg jetstream.ConsumerConfig, change func(*jetstream.ConsumerConfig)) {
	e.t.Helper()
	change(&cfg)
	if _, err := e.js.CreateConsumer(e.t.Context(), e.EventsStream(), cfg); err != nil {
		e.t.Fatal(err)
	}
}

// What a process answered is in its checkpoint while it runs, and when it has ended.
func TestFloorIsCheckpointedWhileRunningAndAtTheEnd(t *testing.T) {
	t.Parallel()
	e := start(t)
	p := e.handleOn(e.mesh(often), orders(nothing))
	e.awaitCheckpoint("own_orders", e.publish(e.event("orders")))
	f := e.checkpoint("own_orders")
	if f.Subscription != "orders" || f.Kind != meshtype.KindOwner || fmt.Sprint(f.Consumers) != "[orders]" ||
		!f.StreamCreated.Equal(e.stream().CachedInfo().Created) || f.At.IsZero() {
		t.Errorf("checkpoint %+v", f)
	}
	p.stop()
	// A process gives up its last checkpoint when the server is slow: then the next one is looked at.
	await(t, "a checkpoint that a process made at its end", func() bool {
		p := e.handleOn(e.mesh(mesh.Config{CheckpointInterval: time.Hour}), orders(nothing))
		e.awaitPull("orders")
		seq := e.publish(e.event("orders"))
		e.awaitSettled("orders", seq)
		p.stop()
		return e.checkpoint("own_orders").Seq == seq
	})
}

// A failing event keeps the floor below it.
func TestDurableThatIsMadeAgainGoesOnBehindItsCheckpoint(t *testing.T) {
	t.Parallel()
	e := start(t)
	h, fn := script()
	failing, fails := script(mesh.RetryAfter(10*time.Minute, errBoom), nil)
	sub, name := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), fn), "own_orders"
	other := mesh.Handle(mesh.RawRoute("orders", "failing"), fails)
	p := e.handleOn(e.mesh(often), sub, other)
	await(t, "the durable", func() bool { return e.durable("orders") != nil })
	done := e.publishMany(2, "orders")
	parked := e.event("orders")
	parked.Type = "failing"
	e.publish(parked)
	above := e.event("orders")
	e.publish(above)
	receive(t, "the failing event", failing.calls)
	await(t, "the others", func() bool { return h.count() == 3 })
	e.awaitRecord("orders", parked.ID, 1)
	e.awaitCheckpoint(name, 2) // the one at the end is given up when the server is slow
	p.stop()
	if f := e.checkpoint(name); f.Seq != 2 {
		t.Errorf("checkpoint %d, want 2, below the event that failed", f.Seq)
	}
	e.deleteDurable(name)
	last := e.event("orders")
	e.publish(last)
	e.handle(sub, other)
	await(t, "the last event", func() bool { return len(h.of(last.ID)) == 1 })
	await(t, "the event above the checkpoint once more", func() bool { return len(h.of(above.ID)) == 2 })
	for _, ev := range done {
		if n := len(h.of(ev.ID)); n != 1 {
			t.Errorf("%d calls for an event below the checkpoint, want 1", n)
		}
	}
	// Its record keeps the retry waiting.
	if n := failing.count(); n != 1 {
		t.Errorf("%d calls for the event that waits an hour", n)
	}
}

// In another stream the numbers mean something else, whatever the checkpoint says.
func TestDurableInAnotherStreamBeginsAtItsStart(t *testing.T) {
	t.Parallel()
	e := start(t)
	h, fn := script()
	p := e.handle(orders(fn))
	e.publishMany(3, "orders")
	e.awaitSettled("orders", 3)
	p.stop()
	if err := e.js.DeleteStream(t.Context(), e.EventsStream()); err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(e.mesh(mesh.Config{})).Topology.ApplyTopology(t.Context(), small); err != nil {
		t.Fatal(err)
	}
	ev := e.event("orders")
	e.publish(ev)
	e.handle(orders(fn))
	await(t, "the event", func() bool { return len(h.of(ev.ID)) == 1 })
}

// A server that crashes may set a durable back, all the way even, and a stream that lost its end
// gives numbers twice: the checkpoint knows both.
func TestDurableOutOfPlaceIsPutRight(t *testing.T) {
	t.Parallel()
	type config = jetstream.ConsumerConfig
	at := func(seq uint64) func(*config) {
		return func(c *config) {
			c.DeliverPolicy = jetstream.DeliverByStartSequencePolicy
			c.OptStartSeq = seq
		}
	}
	hour := func(hours int) func(*meshtype.Checkpoint) {
		return func(f *meshtype.Checkpoint) {
			f.Seq = 4
			f.At = f.At.Add(time.Duration(hours) * time.Hour)
		}
	}
	same := func(*meshtype.Checkpoint) {}
	for name, c := range map[string]struct {
		durable    func(*config) // as the server has it
		checkpoint func(*meshtype.Checkpoint)
		runs       []int // which of the events 1 to 6 run, 4 of which had been answered
	}{
		"well":                                        {at(5), same, []int{5, 6}},
		"set back to the start":                       {at(1), same, []int{5, 6}},
		"set back a little, delivered again":          {at(5), func(f *meshtype.Checkpoint) { f.Seq = 3 }, []int{5, 6}},
		"beyond the end of the stream":                {at(100), same, []int{5, 6}},
		"beyond the end, and so is the checkpoint":    {at(100), func(f *meshtype.Checkpoint) { f.Seq = 99; f.At = f.At.Add(-time.Hour) }, []int{1, 2, 3, 4, 5, 6}},
		"beyond the end, without a checkpoint":        {at(100), func(f *meshtype.Checkpoint) { *f = meshtype.Checkpoint{} }, []int{1, 2, 3, 4, 5, 6}},
		"the numbers were taken by other messages":    {at(5), hour(-1), []int{1, 2, 3, 4, 5, 6}},
		"the numbers were taken, the durable is gone": {nil, hour(-1), []int{1, 2, 3, 4, 5, 6}},
		"gone": {nil, same, []int{5, 6}},
		"gone, and the checkpoint is beyond the end":    {nil, func(f *meshtype.Checkpoint) { f.Seq = 99; f.At = f.At.Add(-time.Hour) }, []int{1, 2, 3, 4, 5, 6}},
		"gone, and the checkpoint is of another stream": {nil, func(f *meshtype.Checkpoint) { f.StreamCreated = f.StreamCreated.Add(time.Millisecond) }, []int{1, 2, 3, 4, 5, 6}},
		"gone, and the checkpoint knows others":         {nil, func(f *meshtype.Checkpoint) { f.Consumers = []string{"stock"} }, []int{1, 2, 3, 4, 5, 6}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := start(t)
			p := e.handleOn(e.mesh(often), orders(nothing))
			events := e.publishMany(4, "orders")
			e.awaitCheckpoint("own_orders", 4) // the one at the end is given up when the server is slow
			p.stop()
			config := e.durable("orders").Config
			events = append(events, e.publishMany(2, "orders")...)
			f := e.checkpoint("own_orders")
			if f.Seq != 4 {
				t.Fatalf("checkpoint %+v", f)
			}
			c.checkpoint(&f)
			e.putCheckpoint("own_orders", f)
			e.deleteDurable("own_orders")
			if c.durable != nil {
				e.makeDurable(config, c.durable)
			}
			h, fn := script()
			e.handle(orders(fn))
			last := e.event("orders")
			seq := e.publish(last)
			await(t, "the last event, to which the durable must not be deaf", func() bool { return len(h.of(last.ID)) == 1 })
			e.awaitSettled("orders", seq)
			runs := []int{}
			for i, ev := range events {
				if len(h.of(ev.ID)) > 0 {
					runs = append(runs, i+1)
				}
			}
			if fmt.Sprint(runs) != fmt.Sprint(c.runs) {
				t.Errorf("events %v ran, want %v", runs, c.runs)
			}
		})
	}
}

// Of owners that start in the same instant under different names one is let through.
//
//test:race
func TestOfTwoOwnersInOneInstantOneIsRefused(t *testing.T) {
	t.Parallel()
	e := start(t)
	for round := range 5 {
		consumer := fmt.Sprintf("c%d", round)
		var wg sync.WaitGroup
		const owners = 6
		meshes := make([]*mesh.Mesh, owners)
		for i := range meshes {
			meshes[i] = e.mesh(mesh.Config{})
			meshes[i].Handle(with(mesh.Handle(mesh.RawRoute(consumer, ordered), nothing), func(s *mesh.Subscription) { s.Name = fmt.Sprintf("%s-%d", consumer, i) }))
		}
		refused := make(chan error, owners)
		begin := make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		for _, m := range meshes {
			wg.Go(func() {
				<-begin
				if err := engine.Of(m).Run(ctx); err != nil {
					refused <- err
				}
			})
		}
		close(begin)
		for range owners - 1 {
			if err := receive(t, "the others to be refused", refused); !strings.Contains(err.Error(), "consumer "+consumer+" is ") || !strings.Contains(err.Error(), "jetmesh subs move "+consumer+"-") {
				t.Error(err)
			}
		}
		await(t, "the one's durable", func() bool {
			list, err := engine.Of(e.mesh(mesh.Config{})).Registry.Durables(t.Context())
			return err == nil && len(list) == round+1
		})
		cancel()
		wg.Wait()
		if len(refused) > 0 {
			t.Errorf("all were refused: %v", <-refused)
		}
	}
}

// A claim whose durable was deleted by hand still keeps others out, and its owner in.
func TestClaimOutlivesItsDurable(t *testing.T) {
	t.Parallel()
	e := start(t)
	e.bind(orders(nothing))
	e.deleteDurable("own_orders")
	other := with(mesh.Handle(mesh.RawRoute("orders", ordered), nothing), func(s *mesh.Subscription) { s.Name = "other" })
	err := e.runError(with(mesh.Handle(mesh.RawRoute("free", ordered), nothing), func(s *mesh.Subscription) { s.Name = "other" }), other)
	if !strings.Contains(err.Error(), "consumer orders is claimed by subscription orders") || !strings.Contains(err.Error(), "jetmesh subs move orders ") {
		t.Error(err)
	}
	// What the refused one had claimed before is free again.
	e.bind(mesh.Handle(mesh.RawRoute("free", ordered), nothing))
	e.bind(orders(nothing))
}
