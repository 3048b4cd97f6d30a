//go:build full

package consoletest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// awkward is a payload that JSON.parse or a textarea would change.
const awkward = " {\"accountId\":1541815603606036481,\r\n\"amount\":10.50,\n\"2\":1e2,\"2\":\"\\u00e9\",\"file\":\"a\u202etxt.exe\"}\n"

// copied presses a button and returns what it puts on the clipboard.
func (b *tab) copied(button string) (text string) {
	b.t.Helper()
	eval[bool](b, `(window.copiedText = '', navigator.clipboard = { writeText: async (text) => { window.copiedText = text } }, true)`)
	b.press(button)
	b.await("the clipboard to be written", func() bool {
		text = eval[string](b, `window.copiedText`)
		return text != ""
	})
	return text
}

// overtype selects a text in the payload's editor, and types another in its place.
func (b *tab) overtype(old, text string) {
	b.t.Helper()
	b.await("the editor", func() bool {
		return eval[bool](b, `((e, old) => {
		  const at = e?.checkVisibility() ? e.value.indexOf(old) : -1
		  return at >= 0 && (e.focus(), e.setSelectionRange(at, at + old.length), true)
		})(document.getElementById('w-payload'), %s)`, old)
	})
	b.keys(text)
}

// rejecting runs a relay, and an owner of mail that fails for good unless the payload says "fixed".
func rejecting(env *meshtest.Env) {
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if strings.Contains(string(d.Event.Payload), "fixed") {
			return nil
		}
		return mesh.Permanent(errors.New("no file a\u202etxt.exe"))
	}))
}

func withPayload(contentType, payload string) mesh.Event {
	e := receipt(1, 0)
	e.ContentType = contentType
	e.Payload = []byte(payload)
	return e
}

// newEvent waits until the tab shows another event than this one, and reads it.
func (b *tab) newEvent(env *meshtest.Env, old string) store.Row {
	b.t.Helper()
	b.await("the new event's page", func() bool { return !strings.HasSuffix(b.address(), old) })
	row, _, err := operator.DefaultSchema.Get(b.t.Context(), env.Pool, strings.TrimPrefix(b.address(), "/events/"))
	if err != nil {
		b.t.Fatal(err)
	}
	return row
}

//test:slow
func TestPayloadsStayByteForByte(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	rejecting(env)
	const xml = "\ufeff<payout to=\"René\">\r\n</payout>"
	large := fmt.Sprintf(`{"note":"%sEND","items":[%s"LAST"]}`, strings.Repeat("x", 100_000), strings.Repeat("1,", 100))
	written := env.Write(withPayload("", awkward), withPayload("application/xml", xml), withPayload("", large), withPayload("", `{"z":10.50, "card":4111}`))
	id := written[0].Row.ID
	env.AwaitStatus(id, "failed")
	s := serve(t, env, func(c *admin.Config) { c.HiddenFields = []string{"card"} })
	cmd, err := s.admin.Service.Commands.Enqueue(t.Context(), command.Command{Consumer: "bank", Type: "refund", AggregateType: "order", AggregateID: "1", IdempotencyKey: "k", Payload: []byte(awkward)})
	if err != nil {
		t.Fatal(err)
	}
	var letters []meshtype.DeadLetter
	meshtest.Await(t, "the dead letter", func() bool {
		letters, _ = s.admin.Service.Failures.DeadLettersOf(t.Context(), id)
		return len(letters) > 0
	})

	b := newTab(t, s.base, desk)
	for _, path := range []string{"/commands/" + cmd.Command.ID, fmt.Sprint("/dead-letters/", letters[0].Seq), "/events/" + id} {
		b.open(path)
		b.sees(`"accountId": 1541815603606036481, "amount": 10.50, "2": 1e2, "2": "\u00e9"`)
		if text := b.copied("Copy payload"); text != awkward {
			t.Errorf("%s: copied %q", path, text)
		}
		b.press("Raw")
		b.await("the raw payload", func() bool {
			return eval[bool](b, `[...document.querySelectorAll('pre.json')].some((e) => e.textContent === %s)`, awkward)
		})
	}
	b.sees("no file a<U+202E>txt.exe")
	if mark := eval[string](b, `getComputedStyle(document.querySelector('.json .unseen'), '::before').content`); mark != `"U+202E"` {
		t.Errorf("the override is marked as %s", mark)
	}
	b.press("Write a copy")
	b.overtype("10.50", "20.50")
	b.confirm("Write")
	if row := b.newEvent(env, id); string(row.Payload) != strings.Replace(awkward, "10.50", "20.50", 1) {
		t.Errorf("wrote %q", row.Payload)
	}

	b.open("/events/" + written[1].Row.ID)
	b.sees(`<payout to="René">`)
	b.press("Write a copy")
	b.confirm("Write")
	if row := b.newEvent(env, written[1].Row.ID); string(row.Payload) != xml || row.ContentType != "application/xml" {
		t.Errorf("wrote %q as %s", row.Payload, row.ContentType)
	}

	b.open("/events/" + written[2].Row.ID)
	b.sees("98,005 more characters")
	b.gone("LAST")
	b.press("81 more items")
	b.sees("LAST")

	b.open("/events/" + written[3].Row.ID)
	b.sees(`"card": hidden`)
	if text := b.copied("Copy payload"); text != `{"z":10.50, "card":"…"}` {
		t.Errorf("copied %s", text)
	}
	b.press("Write a copy")
	b.confirm("Write")
	b.sees(`The value of "card" is hidden from you`)
}

func TestPayloadsThatCannotBeDecodedAreNamedAndNotEdited(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	rejecting(env)
	message := "\n$0198f0a0-0000-7000-8000-000000000001" // a protobuf message that is also printable text
	written := env.Write(withPayload("application/protobuf", message), withPayload("application/cbor", message))
	env.AwaitCount("failed", 2)
	s := serve(t, env, func(c *admin.Config) { c.HiddenFields = []string{"card", "application/cbor"} })
	b := newTab(t, s.base, desk)
	b.open("/events/" + written[0].Row.ID)
	b.sees("The console cannot decode application/protobuf. Hidden fields are hidden only in JSON.")
	if !eval[bool](b, `document.body.innerHTML.includes('The console cannot edit application/protobuf. Use jetmesh events replace.')`) {
		t.Error("Edit and replay is offered, want it refused with the content type")
	}
	b.open("/events/" + written[1].Row.ID)
	b.sees("The payload is hidden: application/cbor cannot be decoded")
}
