//go:build full

package cli

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEventsCancelSaysWhatFollowsForADeadProcess(t *testing.T) {
	t.Parallel()
	server, conn := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), conn))
	o.Relay(outbox.RelayConfig{})
	subscribe := func(name string, handle func(context.Context, mesh.Delivery[[]byte]) error) mesh.Subscription {
		sub := mesh.Handle(mesh.RawRoute(name, mesh.AnyType), handle)
		sub.AckWait = 10 * time.Minute // so only the named command can run the event
		return meshtest.Unordered(sub)
	}
	nc := must(nats.Connect(server.URL()))(t)
	m := must(mesh.New(nc, mesh.Config{Instance: "shop-1", DrainTimeout: time.Second, Logger: o.Log}))(t)
	for _, name := range []string{"mail", "pdf"} {
		m.Handle(subscribe(name, func(ctx context.Context, _ mesh.Delivery[[]byte]) error { <-ctx.Done(); return ctx.Err() }))
	}
	o.Run("shop-1", func(ctx context.Context) error { _ = engine.Of(m).Run(ctx); <-ctx.Done(); return nil })
	e := meshtest.Event("mail")
	e.AggregateType = "order"
	e.AggregateID = "O-7"
	written := o.Write(e, meshtest.Event("pdf"))
	mail, pdf := written[0].Row.ID, written[1].Row.ID
	awaitScreen(t, "subs show mail", "order/O-7", mail, "1 of 16 busy")
	awaitScreen(t, "subs ls", "O-7", pdf)
	o.Handle(subscribe("mail", func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	nc.Close()

	alone := make(chan string)
	go func() {
		_, _, errs := runCommand(t, "events", "cancel", "--retry", pdf)
		alone <- errs
	}()
	code, screen := screenOf(t, "events cancel --retry "+mail)
	if errs := <-alone; !strings.Contains(errs, "no other process runs pdf") {
		t.Errorf("without another process, the command says %q", errs)
	}
	if code != exitOK || !strings.Contains(screen, "NATS delivers the event again within 10 minutes") {
		t.Fatalf("got the code %d, want 0 and the time of the next run", code)
	}
	for _, command := range regexp.MustCompile(`jetmesh (events \w+ \S+)`).FindAllStringSubmatch(screen, -1) {
		o.expect(exitOK, "", "", command[1])
	}
	if row := o.AwaitStatus(mail, outbox.StatusDispatched); row.RetryCount != 0 {
		t.Errorf("the event has lost %d attempts", row.RetryCount)
	}
}

//test:slow
func TestSubsShowCountsBriefRuns(t *testing.T) {
	t.Parallel()
	o := operated(t)
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		time.Sleep(200 * time.Millisecond)
		return nil
	})
	sub.Concurrency = 2
	o.Handle(sub)
	o.Relay(outbox.RelayConfig{})
	o.Write(meshtest.SeparateEvents("mail", 1500)...)
	awaitScreen(t, "subs show mail", "2 of 2 busy", "about 2 running")
}
