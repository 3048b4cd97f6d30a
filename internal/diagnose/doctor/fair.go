package doctor

import (
	"time"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/text/quantity"
)

// plainBacklog is more messages than a fair relay leaves in the stream once a flood has ended.
const plainBacklog = 10_000

// A fair relay sends what a subscription handles in under a second. So it has not sent slowBacklog messages that last
// for slowBacklogAge, unless the subscription has stopped or retries.
const (
	slowBacklog    = 500
	slowBacklogAge = 10 * time.Second
)

// fairFindings reports the subscriptions whose tenants are not served in turn, although they should be.
func fairFindings(subs []meshtype.SubscriptionState, facts *subhealth.Facts) (findings []Finding) {
	for i := range subs {
		if f, found := fairFinding(&subs[i], facts); found {
			f.Check = "subscription.fair"
			f.Subject = subs[i].Name
			findings = append(findings, f)
		}
	}
	return findings
}

func fairFinding(s *meshtype.SubscriptionState, facts *subhealth.Facts) (_ Finding, found bool) {
	d := s.Durable
	if d == nil || d.FairBy == "" && d.FairQueue == nil {
		return Finding{}, false
	}
	h := facts.Of(s)
	flows := h.Retrying == 0 && facts.Now.Sub(d.AckedAt) < slowBacklogAge
	lasts := flows && d.Pending > slowBacklog && d.FairQueue == nil && !h.OldestAt.IsZero() && facts.Now.Sub(h.OldestAt) > slowBacklogAge
	switch q := d.FairQueue; {
	case q != nil && q.Overflows:
		return ok("%d events wait for their tenant's turn, which is the limit: further events wait in plain order", q.Events).fact("events", q.Events).
			level(Warning, "%s; or skip the flood: `jetmesh subs show %s` lists the tenants", facts.BacklogRemedy(d, "run more processes"), s.Name), true
	case (d.Pending > plainBacklog || lasts) && d.FairBy != "":
		return ok("%d events are in the stream, in plain order", d.Pending).fact("events", d.Pending).
			level(Warning, "%s; events that were sent before FairBy was set keep their order", facts.BacklogRemedy(d, "run more processes")), true
	case q != nil && d.FairBy != "" && len(q.Tenants) == 1 && q.Tenants[0].Tenant == "":
		return ok("none of the %s has the header %s, so they wait in plain order", quantity.Of(q.Events, "waiting event"), d.FairBy).fact("events", q.Events).
			level(Warning, "correct FairBy, or give the events that header").advises(advice.FairHeader), true
	case q != nil && d.FairBy != "":
		return ok("%s tenant's turn", quantity.Phrase(q.Events, "event waits for its", "events wait for their")).fact("events", q.Events), true
	}
	return Finding{}, false
}

// excuseTurns takes back the outbox's warnings about events that only wait for their tenant's turn. The checks of their
// subscription tell whether they move.
func (e *examination) excuseTurns(findings []Finding) {
	inTurn := subhealth.ServedInTurn(e.subscriptions)
	if len(inTurn) == 0 {
		return
	}
	// The relay needs up to a minute to record that a row waits for its owner.
	explained := e.waitedForRelay < max(e.Unpublished, time.Minute)
	for i := range findings {
		if f := &findings[i]; f.Check == checkWaitingConsumers.name && inTurn[f.Subject] {
			f.Found = "its events wait for their tenant's turn"
			f.excuse()
		} else if f.Check == checkWaitingConsumers.name && f.Level != OK {
			explained = false
		}
	}
	for i := range findings {
		if f := &findings[i]; f.Check == "outbox.unpublished" && explained && e.lease.Held() {
			f.excuse()
		}
	}
}
