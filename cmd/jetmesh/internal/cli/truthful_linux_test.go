//go:build full

package cli

import (
	"context"
	"errors"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestTerminalShowsAPanicsStackOnceInLines(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		panic("no mailbox\ngoroutine \x1b[2J") // the rest of this text passes for the stack
	})
	sub.MaxAttempts = 1
	o.Handle(sub)
	id := o.Write(meshtest.Event("mail"))[0].Row.ID
	for _, shown := range []string{awaitScreen(t, "events show "+id, "status exhausted", "mail's attempt", "dead letter"), awaitScreen(t, "dead show 1", id)} {
		if strings.Count(shown, "[running]") != 1 || strings.Contains(shown, `\n`) || strings.Contains(shown, `\t`) {
			t.Errorf("want the stack once, in lines:\n%s", shown)
		}
		if !strings.Contains(shown, `stack goroutine \x1b[2J`) {
			t.Errorf("want the panic's text escaped:\n%s", shown)
		}
	}
	o.expect(exitOK, `\n\t`, "", "events show "+id) // a pipe keeps one line for each field
}

func TestListsShowAPauseBesideFailures(t *testing.T) {
	t.Parallel()
	o, direct := operatedDirectly(t)
	o.Relay(outbox.RelayConfig{})
	topic := mesh.Topic[struct{}]{Type: "order.placed", AggregateType: "order"}
	o.Handle(mesh.Handle(topic.Subscriber("mail", mesh.FromOldest), func(context.Context, mesh.Delivery[struct{}]) error {
		return mesh.Permanent(errors.New("no mailbox"))
	}))
	o.publishOrder(topic.Type)
	awaitScreen(t, "subs ls", "mail ! failing")
	o.expect(exitOK, "is paused", "", "subs pause mail --until 1h")
	o.await("paused until", "subs ls")
	for _, line := range []string{"subs ls", "subs ls" + direct, "topics ls" + direct} {
		awaitScreen(t, line, "mail ! failing, paused")
	}
	awaitScreen(t, "map", " 1 paused")
	if out := o.expect(exitOK, "failing", "", "subs ls --health"); strings.Contains(out, "paused") {
		t.Errorf("a pipe gets more than one word:\n%s", out)
	}
}

func TestMapFlagsAStoppedService(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	stop := o.runService("shop", func(context.Context, mesh.Delivery[[]byte]) error { return nil }, "mail")
	stop()
	o.Write(meshtest.Event("mail"))
	awaitScreen(t, "map", "shop - - 1 0.2 - no process", "IN/MIN counts the events that arrive")
	if out := o.expect(exitOK, "mail", "", "map"); strings.Contains(out, "no process") {
		t.Errorf("a pipe gets more than it did:\n%s", out)
	}
}

func TestRebuildWarnsOfSkippedEventsBeforeItAsks(t *testing.T) {
	t.Parallel()
	_, direct := operatedDirectly(t)
	for from, warns := range map[string]bool{"oldest": true, "now": false} {
		p := atTerminal(t, strings.Fields("topics rebuild mail --from "+from+direct)...)
		p.sees("again? [y/N] ")
		p.mu.Lock()
		shown := strings.Join(strings.Fields(p.screen.String()), " ")
		p.mu.Unlock()
		t.Log(shown)
		for _, text := range []string{"also runs the events that were skipped", "correcting event", "`jetmesh erase`"} {
			if strings.Contains(shown, text) != warns {
				t.Errorf("--from %s: want %q to be shown: %t", from, text, warns)
			}
		}
		p.types("n\n")
		p.ends(1, "", "nothing was changed")
	}
}
