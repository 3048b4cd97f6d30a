//go:build full

package consoletest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A mailServer takes no mail until it is back.
type mailServer struct{ back atomic.Bool }

func (m *mailServer) send(_ context.Context, d mesh.Delivery[[]byte]) error {
	if m.back.Load() {
		return nil
	}
	return fmt.Errorf("smtp: 451 4.7.1 Service unavailable, try again later (queue %d)", d.Event.Time.UnixMicro())
}

func receipt(i, maxRetries int) mesh.Event {
	return mesh.Event{Consumer: "mail", Type: "receipt.requested", AggregateType: "order", AggregateID: fmt.Sprintf("O-%d", 70000+i), Payload: []byte(`{"template":"receipt-2"}`), MaxRetries: maxRetries}
}

// Somebody who has never seen the console is called at night: the mail server is down.
//
//test:slow
func TestOperatorMendsMail(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var mail mailServer
	env.Relay(outbox.RelayConfig{})
	sub := mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), mail.send)
	sub.Backoff = mesh.Backoff{Base: 3 * time.Second, Cap: 3 * time.Second}
	env.Handle(sub)
	events := make([]mesh.Event, 1284)
	for i := range events {
		events[i] = receipt(i, 100)
		if i < 1264 { // NATS delivers retries first: on a busy machine, many of them would starve the first attempts
			events[i].MaxRetries = mesh.NoRetries
		}
	}
	env.Write(events...)
	env.AwaitCount("failed", len(events))

	b := newTab(t, serve(t, env).base, desk)
	b.open("/")
	b.sees("1,264")
	b.press("Pause mail")
	b.confirm("Pause mail")
	b.sees("Paused mail")

	mail.back.Store(true)
	b.press("Resume mail")
	b.confirm("Resume mail")
	b.sees("Resumed mail")

	b.press("Failures")
	b.press("Exhausted")
	b.sees("Service unavailable")
	b.press("Try one")
	b.sees("succeeded")
	b.confirm("Replay the rest")
	b.confirm("No limit")
	b.press("More than")
	b.keys(eval[string](b, `document.querySelector('label[for=many-word] code').innerText`))
	b.confirm("Replay 1,263")
	env.AwaitCount("dispatched", len(events))
	b.sees("No failing events")
}

// A notification tells of one event: its link, Replay, and yes.
func TestReplayInThreeTaps(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var mail mailServer
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), mail.send))
	id := env.Write(receipt(1, mesh.NoRetries))[0].Row.ID
	env.AwaitStatus(id, "failed")
	mail.back.Store(true)

	b := newTab(t, serve(t, env).base, phone)
	b.open("/outbox?id=" + id)
	b.press("Replay")
	b.confirm("Replay")
	env.AwaitStatus(id, "dispatched")
	b.sees("Handled by mail")
}

//test:slow
func TestTwoPeopleActOnOneEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no such template"))
	}))
	id := env.Write(receipt(1, 0))[0].Row.ID
	env.AwaitStatus(id, "failed")
	s := serve(t, env)
	ann, bob := newTab(t, s.base, desk), newTab(t, s.base, desk)
	for _, b := range []*tab{ann, bob} {
		b.open("/events/" + id)
		b.press("Skip…")
		b.await("the dialog to take the focus", func() bool { return eval[bool](b, `document.activeElement.id === 'act-why'`) })
		b.keys("the customer has left")
	}
	ann.confirm("Skip")
	ann.sees("Skipped receipt.requested")
	bob.confirm("Skip")
	bob.sees("Nothing was done, because the record has changed")
	bob.sees("ago: anonymous skipped event")
}

func TestMarkupInPayloadsStaysText(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	const markup = `<img src=x onerror="document.title='caught'"><script>document.title='caught'</script>`
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New(markup)) }))
	e := receipt(1, 0)
	e.AggregateID = markup
	e.Payload = fmt.Appendf(nil, `{"note":%q}`, markup)
	e.Headers = map[string]string{"note": markup}
	id := env.Write(e)[0].Row.ID
	env.AwaitStatus(id, "failed")
	b := newTab(t, serve(t, env).base, desk)
	for _, path := range []string{"/events/" + id, "/events", "/failures", "/", "/find?id=" + id} {
		b.open(path)
		b.sees("receipt.requested")
		if n := eval[int](b, `document.querySelectorAll('img, main script').length`); n > 0 || eval[string](b, `document.title`) == "caught" {
			t.Errorf("%s: markup of an event became part of the page", path)
		}
	}
}

func TestThousandsOfFailures(t *testing.T) {
	t.Parallel()
	showFailures(t, "3,000")
}

// showFailures checks that a cause with many events is counted whole, and listed by pages. count is as the console writes it.
func showFailures(t *testing.T, count string) {
	env := meshtest.New(t)
	for _, sql := range []string{
		`insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id,
				status, published_at, settled_at, retry_count, error_code, error_message)
			select lpad(to_hex(i), 32, '0')::uuid, 'mail', 'receipt.requested', 'order', 'O-' || i, '{}', 'application/json', '',
				'failed', now(), now(), 5, 'error', 'smtp: 451 try again, queue ' || i from generate_series(1, ` + strings.ReplaceAll(count, ",", "") + `) i`,
		// The trigger would compute the same fingerprint for each row.
		`insert into mesh.failure
			select seq, (select mesh.error_fingerprint('mail', 'receipt.requested', 'order', 'error', 'smtp: 451 try again, queue 1')),
				false, false, null, now(), now(), now(), consumer, event_type, aggregate_type, error_code from mesh.outbox`,
	} {
		if _, err := env.Pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), (&mailServer{}).send)) // or there is nobody to replay them to
	b := newTab(t, serve(t, env).base, desk)
	b.open("/failures")
	b.sees(count)
	b.press("Replay all")
	b.sees("Replay " + count + " events")
	b.press("Cancel")
	b.open("/events?status=failed")
	b.sees("O-")
	if n := eval[int](b, `document.querySelectorAll('tbody tr').length`); n > 200 {
		t.Errorf("a page has %d rows", n)
	}
	b.press("Older")
	b.sees("Newer")
}
