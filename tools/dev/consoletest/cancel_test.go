//go:build full

package consoletest

import (
	"context"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// hangMail lets the only slot of a subscriber hang, with another event behind it.
func hangMail(t *testing.T) (env *meshtest.Env, hung, next string) {
	env = meshtest.New(t)
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "hangs" {
			select {
			case <-ctx.Done():
			case <-t.Context().Done():
			}
		}
		return ctx.Err()
	})
	sub.Concurrency = 1
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	e := meshtest.Event("mail")
	e.AggregateID = "hangs"
	written := env.Write(e, meshtest.Event("mail"))
	return env, written[0].Row.ID, written[1].Row.ID
}

//test:slow
func TestHangingRunIsCancelledOnTheSubscribersPage(t *testing.T) {
	t.Parallel()
	env, hung, next := hangMail(t)
	b := newTab(t, serve(t, env).base, desk)
	b.open("/events/" + hung)
	b.sees("Cancel and retry…")
	b.open("/subscriptions/mail")
	b.sees("1 of 1 busy")
	b.sees("Cancel and skip…")
	b.press("Cancel and skip…")
	b.await("the dialog to take the focus", func() bool { return eval[bool](b, `document.activeElement.id === 'act-why'`) })
	b.keys("it hangs")
	b.confirm("Cancel and skip")
	b.sees("The event is skipped.")
	env.AwaitStatus(hung, outbox.StatusSkipped)
	env.AwaitStatus(next, outbox.StatusDispatched)
	b.open("/audit")
	b.sees("it hangs")
}
