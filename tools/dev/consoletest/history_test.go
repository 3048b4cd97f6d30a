//go:build full

package consoletest

import (
	"regexp"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestHistoryTellsWhatHappened(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var bank payoutBank
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("payouts", "payout.send"), bank.send))
	writePayouts(env)
	env.AwaitCount("failed", 17)

	b := newTab(t, serve(t, env).base, desk)
	b.open("/failures")
	b.press("Replay all")
	b.sees("Replay 17 events")
	b.confirm("Cancel")
	b.open("/audit")
	b.sees("No matching entries")

	b.open("/failures")
	b.press("Replay 14 × 503")
	b.giveReason("the bank is back")
	b.confirm("Replay 14")
	b.sees("14 failed again")
	env.AwaitCount("failed", 17)
	bank.back.Store(true)
	b.press("Try one with 503")
	env.AwaitCount("dispatched", 1)

	b.open("/jobs")
	b.sees("by anonymous: type payout.send, subscriber payouts, variant 503")
	b.sees("the bank is back")
	b.press("14 failed again")
	b.sees("handled")
	badPayout := regexp.MustCompile(`\bbad-`) // a UUID may contain "bad-" too
	if rows := eval[int](b, `document.querySelectorAll('tbody tr').length`); rows != 14 || badPayout.MatchString(b.text()) {
		t.Errorf("the job lists %d events, want the 14 that it replayed", rows)
	}

	b.open("/audit")
	b.press("Since")
	b.confirm("Last hour")
	b.sees("asked to replay: 14 events (type payout.send, subscriber payouts, variant 503")
	b.sees("replayed event payout.send of payout good-")
	b.open("/audit?to=1h")
	b.sees("No matching entries")
}
