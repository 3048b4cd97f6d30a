//go:build full

package consoletest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestTreeLeadsFromAnEventToItsEffects(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	invoice := mesh.Event{Type: "invoice.issued", AggregateType: "invoice", AggregateID: "<b>I-1</b>", Payload: []byte("1")}
	reminder := invoice
	reminder.Consumer = "mail"
	reminder.Type = "reminder.due"
	reminder.NotBefore = time.Now().Add(time.Hour)
	env.Handle(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("billing", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[[]byte]) error {
		_, err1 := outbox.New(nil).Publish(ctx, tx, invoice)
		_, err2 := outbox.New(nil).Write(ctx, tx, reminder)
		return errors.Join(err1, err2)
	}), mesh.Handle(mesh.Topic[[]byte]{Type: invoice.Type, Codec: mesh.Raw}.Subscriber("mail", mesh.FromOldest), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("the mail server is down"))
	}))
	env.Relay(outbox.RelayConfig{})
	first := env.Write(meshtest.Event("billing"))[0].Row
	env.AwaitCount(outbox.StatusFailed, 1)
	s := serve(t, env)
	ann := newTab(t, s.base, phone)
	ann.open("/events/" + first.ID)
	ann.sees("for invoice <b>I-1</b>")
	ann.sees("1 failed attempt")
	if eval[bool](ann, `document.documentElement.scrollWidth > innerWidth`) {
		t.Error("the page is wider than the phone")
	}
	ann.press("invoice.issued")
	ann.sees("1 subscriber: 1 exhausted")
	ann.sees("Causes and effects")
}

func TestLinesOfADeepTreeStayInTheirColumn(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	box := outbox.New(env.Pool)
	chain := mesh.Route[int]{Consumer: "chain", Type: "link.added", AggregateType: "chain"}
	env.Handle(outbox.Handle(box, chain, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) (err error) {
		if d.Data < 8 {
			_, err = box.Write(ctx, tx, chain.New("C-1", d.Data+1))
		}
		return err
	}))
	env.Relay(outbox.RelayConfig{})
	long, short := chain.New("C-1", 0), chain.New("C-2", 8) // the second event draws a line beside the whole chain
	long.TraceID = "request-1"
	short.TraceID = "request-1"
	env.Write(long, short)
	env.AwaitCount(outbox.StatusDispatched, 10)
	ann := newTab(t, serve(t, env).base, phone)
	ann.open("/find?id=request-1")
	ann.sees("for chain C-2")
	const columns = `[...document.querySelectorAll('.tree .step')].map((s) => [...s.children].findIndex((i) => i.classList.contains('on'))).join('')`
	if got, want := eval[string](ann, columns), strings.Repeat("0", 18)+"-1-1"; got != want {
		t.Errorf("the line is in the columns %s, want %s", got, want)
	}
}
