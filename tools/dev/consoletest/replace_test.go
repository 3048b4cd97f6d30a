//go:build full

package consoletest

import (
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestEditAndReplay(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	rejecting(env)
	const payload = `{"accountId":1541815603606036481,"amount":10.50,"card":4111,"iban":"typo"}`
	original := env.Write(withPayload("", payload))[0].Row
	env.AwaitStatus(original.ID, "failed")
	s := serve(t, env, func(c *admin.Config) { c.HiddenFields = []string{"card"} })
	ann, bob := newTab(t, s.base, phone), newTab(t, s.base, desk)
	bob.open("/events/" + original.ID)
	bob.press("Replay")

	ann.open("/events/" + original.ID)
	ann.press("Edit and replay…")
	ann.overtype("typo", "fixed")
	ann.press("Reason")
	ann.keys("wrong IBAN")
	ann.confirm("Replay edited event")
	row := ann.newEvent(env, original.ID)
	if string(row.Payload) != strings.Replace(payload, "typo", "fixed", 1) || row.TraceID != original.TraceID {
		t.Errorf("wrote %s in trace %s", row.Payload, row.TraceID)
	}
	env.AwaitStatus(row.ID, "dispatched")
	ann.press("the original")
	ann.sees("This event was replaced by an edited copy")

	bob.confirm("Replay")
	bob.sees("anonymous edited and replayed event")
	bob.await("the conflict's reason", func() bool {
		return eval[bool](bob, `document.querySelector('dialog [role=alert]').innerText.includes('wrong IBAN')`)
	})
}
