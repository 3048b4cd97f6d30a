package cli

import (
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
)

func TestReplaceAndExportFromTheCommandLine(t *testing.T) {
	t.Parallel()
	o := operated(t)
	e := meshtest.Event("payouts")
	e.MaxAttempts = 1
	e.AggregateType = "payout"
	id := o.Write(e)[0].Row.ID
	o.expect(0, "failed", "", "events fail "+id+" --error-message 422")
	o.expect(0, ",payouts,", "", "events summary --errors --export csv --error-text 422")
	o.expect(2, "", "--reason", "events replace "+id+" --payload {}")
	said := strings.Fields(o.expect(0, "was replaced by", "", "events replace "+id+" --reason typo --payload", `{"amount":10.50}`))
	replacement := said[len(said)-1]
	o.expect(0, replacement, "", "events show "+id)
	o.expect(5, "", "replaceEvent by ann", "events replay "+id)

	if out := o.expect(0, `"payload":{"amount":10.50}`, "", "events ls --status pending --export jsonl --payloads"); strings.Count(out, "\n") != 1 {
		t.Errorf("want one exported line, got %s", out)
	}
	o.expect(0, replacement, "", "events ls --aggregate-type payout --aggregate-type other --export csv")
	o.expect(0, ",ann,replaceEvent,"+id, "", "audit ls --since 1h --export csv")
	o.expect(0, "seq,eventId,", "", "dead ls --export csv")
	o.expect(2, "", "csv or jsonl", "events ls --export xml")
	o.expect(4, "", "outbox:audit:view", "audit ls --export csv --token", o.token("outbox:event:view"))
}
