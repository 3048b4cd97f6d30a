//go:build full

package mesh_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

// Operators see which processes run a subscription, and what each can do, until it ends.
func TestProcessesDescribeThemselves(t *testing.T) {
	t.Parallel()
	e := start(t)
	sub := mesh.Handle(mesh.RawRoute("orders", "order.placed"), nothing)
	sub.Title = "books orders"
	sub.MaxAttempts = 7
	p := e.handle(sub, mesh.Handle(mesh.RawRoute("orders", "order.cancelled"), nothing), mesh.Tap("counter", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), nothing)))
	list := func() []roster.Process {
		list, err := upkeep.Processes(t.Context(), p.Mesh)
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	await(t, "the process to be listed", func() bool { return len(list()) == 1 })
	got := list()[0]
	for i := range got.Subscriptions {
		got.Subscriptions[i].Readers = "" // a hash
		if load := got.Subscriptions[i].Load; load == nil || load.WorkedAt.IsZero() || *load != (roster.Load{Slots: 16, WorkedAt: load.WorkedAt}) {
			t.Errorf("its load is %+v", load)
		}
		got.Subscriptions[i].Load = nil
	}
	if text := fmt.Sprint(got.Subscriptions); text != "[{counter  [*] 10 16 map[counter-on-orders:[*]] 0 0 0s 30s 23h0m0s 0 false 0 <nil>  []  [] map[] false} {orders books orders [order.cancelled order.placed] 7 16 map[orders:[order.cancelled order.placed]] 0 0 0s 30s 0s 0 false 0 <nil>  []  [] map[] false}]" || got.Instance != p.Instance() || got.Version == "" || got.Program != "jetmesh" || got.StartedAt.IsZero() {
		t.Errorf("it says %+v", got)
	}
	await(t, "both subscriptions to be bound", func() bool {
		subs, err := engine.Of(p.Mesh).Registry.Subscriptions(t.Context())
		return err == nil && len(subs) == 2
	})
	p.stop()
	m := e.mesh(mesh.Config{})
	if list, err := upkeep.Processes(t.Context(), m); err != nil || len(list) != 0 {
		t.Errorf("after its end %+v, %v", list, err)
	}

	// One that was killed is not shown for long, and forgotten later.
	for instance, ago := range map[string]time.Duration{"alive": time.Second, "killed": time.Hour} {
		data, err := json.Marshal(roster.Process{Instance: instance, SeenAt: time.Now().Add(-ago)})
		if err != nil {
			t.Fatal(err)
		}
		e.publishRaw("$KV."+e.FloorsBucket()+".process."+mesh.KeyToken(instance), nil, data)
	}
	if list, err := upkeep.Processes(t.Context(), m); err != nil || len(list) != 1 || list[0].Instance != "alive" {
		t.Errorf("Processes = %+v, %v; want only the instance alive", list, err)
	}
	if err := upkeep.ForgetProcesses(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	msg, err := e.js.Stream(t.Context(), "KV_"+e.FloorsBucket())
	if err != nil {
		t.Fatal(err)
	}
	killed := "$KV." + e.FloorsBucket() + ".process." + mesh.KeyToken("killed")
	if last, err := msg.GetLastMsgForSubject(t.Context(), killed); err != nil || len(last.Data) != 0 {
		t.Errorf("what the killed process left is there still: %v", err)
	}
	// Nothing is left of it in the end, nor of the one that ended by itself.
	before, err := msg.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := kv.Open(m.JetStream(), m.Names.FloorsBucket()).ForgetDeleted(t.Context(), time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := msg.GetLastMsgForSubject(t.Context(), killed); !errors.Is(err, jetstream.ErrMsgNotFound) {
		t.Errorf("a marker of the killed process: %v", err)
	}
	if after, err := msg.Info(t.Context()); err != nil || after.State.Msgs != before.State.Msgs-2 {
		t.Errorf("%d keys, were %d, %v", after.State.Msgs, before.State.Msgs, err)
	}

	// They leave half of the bucket to checkpoints.
	cfg := before.Config
	cfg.MaxBytes = 10_000
	if _, err := e.js.UpdateStream(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	e.publishRaw("$KV."+e.FloorsBucket()+".process.many", nil, make([]byte, 5000))
	quiet := e.handle(sub, mesh.Handle(mesh.RawRoute("orders", "order.created"), nothing))
	e.awaitSettled("orders", e.publish(e.event("orders")))
	quiet.stop()
	if after, err := msg.GetLastMsgForSubject(t.Context(), "$KV."+e.FloorsBucket()+".process."+mesh.KeyToken(quiet.Instance())); !errors.Is(err, jetstream.ErrMsgNotFound) {
		t.Errorf("a process describes itself in the other half: %+v, %v", after, err)
	}
}

func TestProcessRunsWhileItCannotStoreItsShapes(t *testing.T) {
	t.Parallel()
	e := start(t)
	bucket := kv.Open(e.js, e.FloorsBucket())
	e.publishRaw(bucket.Subject(floors.Readers.Key("orders")), nil, []byte("corrupt"))
	e.handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), nothing))
	e.awaitSettled("orders", e.publish(e.event("orders")))
	e.publishRaw(bucket.Subject(floors.Readers.Key("orders")), nil, []byte("{}"))
	await(t, "the shapes to be stored after all", func() bool {
		all, err := readers.All(t.Context(), bucket)
		return err == nil && all["orders"] != nil && len(all["orders"].Versions) == 1
	})
}
