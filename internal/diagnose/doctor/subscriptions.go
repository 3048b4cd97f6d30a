package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/retry"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/text/setting"
	"jetmesh/internal/upkeep"
	"jetmesh/internal/webhooks/endpoints"
)

// Between two pull requests a durable looks unused, so the checks sample it up to maxSamples times.
const (
	maxSamples     = 6
	sampleInterval = 60 * time.Millisecond
)

var checkSubscriptions = check{"subscription", func(ctx context.Context, e *examination) ([]Finding, error) {
	list, err := engine.Of(e.m).Registry.Subscriptions(ctx)
	unanswered := (*meshtype.UnansweredError)(nil)
	if errors.As(err, &unanswered) {
		f := ok("no leader reports the state of these subscribers: %s", strings.Join(unanswered.Durables, ", ")).level(Warning, "try again in a few seconds")
		return []Finding{f}, nil
	}
	if err != nil {
		return nil, err
	}
	e.subscriptions = list
	from := subhealth.Sources{Mesh: e.m, Schema: e.Schema, Timeout: e.Timeout * 3 / 4}
	if !e.tableLocked {
		from.DB = e.db
	}
	facts := subhealth.Read(ctx, from, list)
	facts.BehindAfter = e.Behind
	e.health = facts
	if err := e.findUnlistedProcesses(ctx, list, facts.Running); err != nil {
		return nil, err
	}
	findings, err := e.webhookFindings(ctx, facts)
	if len(facts.Unread) > 0 {
		findings = append(findings, ok("could not be checked for %s", strings.Join(facts.Unread, " and ")).fact("unread", facts.Unread).
			level(Warning, "try again%s, as the NATS user admin", setting.Name("", " with a longer --timeout")))
	}
	if len(list) == 0 {
		findings = append(findings, ok("no subscriber exists yet: events wait in the outbox"))
	}
	for i := range list {
		h := facts.Of(&list[i])
		if len(facts.Unread) > 0 { // said above, once
			h.Conditions = slices.DeleteFunc(h.Conditions, func(c subhealth.Condition) bool { return c.State == subhealth.Unknown })
		}
		findings = append(findings, e.subscriptionFindings(&list[i], h)...)
	}
	return slices.Concat(findings, fairFindings(list, facts), rewindFindings(facts)), err
}}

func rewindFindings(facts *subhealth.Facts) (findings []Finding) {
	for _, o := range facts.RewoundOutboxes() {
		f := ok("%s", o.Evidence()).fact("since", o.Since).fact("until", o.Until).level(Error, "%s", subhealth.RewoundRemedy)
		f.Check = "outboxes.restored"
		f.Subject = o.Source
		findings = append(findings, f)
	}
	return findings
}

// findUnlistedProcesses adds to running the subscriptions whose durables are in use, although the roster lists no process
// for them. A process does not register while the checkpoint bucket is half full.
func (e *examination) findUnlistedProcesses(ctx context.Context, list []meshtype.SubscriptionState, running map[string]bool) error {
	idle := map[string]meshtype.Durable{}
	for _, s := range list {
		if d := s.Durable; d != nil && running != nil && !running[s.Name] && d.Waiting == 0 {
			idle[d.Name] = *d
		}
	}
	for i := 1; i < maxSamples && len(idle) > 0 && retry.Sleep(ctx, sampleInterval) == nil; i++ {
		durables, err := engine.Of(e.m).Registry.Durables(ctx)
		if _, unanswered := errors.AsType[*meshtype.UnansweredError](err); err != nil && !unanswered {
			return err
		}
		for _, d := range durables {
			if b, was := idle[d.Name]; was && (d.Waiting > 0 || d.Delivered != b.Delivered || d.AckFloor != b.AckFloor || d.AckPending != b.AckPending) {
				running[d.Subscription] = true
				delete(idle, d.Name)
			}
		}
	}
	return nil
}

// checkByState names the checks that report a condition by itself. Other checks report failed events, relays, processes,
// subscribers and endpoints in more detail.
var checkByState = map[string]string{
	subhealth.Hung: "subscription.hung", subhealth.Starved: "subscription.pool",
	subhealth.Divided: "subscription.programs", subhealth.Restored: "subscription.restored",
}

// lagStates are those of the conditions that the check subscription.lag reports.
var lagStates = []string{subhealth.Altered, subhealth.NoProcess, subhealth.Crashing, subhealth.Stalled, subhealth.Paused, subhealth.Behind, subhealth.Unknown}

// subscriptionFindings returns a subscription's lag, and its conditions.
func (e *examination) subscriptionFindings(s *meshtype.SubscriptionState, h subhealth.Health) (findings []Finding) {
	if s.Durable != nil {
		findings = append(findings, e.lagFinding(s, h))
	}
	for _, c := range h.Conditions {
		if name := checkByState[c.State]; name != "" && c.Endpoint == "" {
			findings = append(findings, conditionFinding(name, s.Name, c))
		}
	}
	return findings
}

func conditionFinding(check, subject string, c subhealth.Condition) Finding {
	f := Finding{Check: check, Subject: subject, Level: Warning, Found: c.Evidence, Advice: c.Remedy, Facts: c.Facts}
	if c.Outage || c.State == subhealth.Restored {
		f.Level = Error
	}
	return f
}

func (e *examination) lagFinding(s *meshtype.SubscriptionState, h subhealth.Health) Finding {
	d := s.Durable
	_, idle := h.Find(subhealth.NoProcess, subhealth.Disabled)
	f := ok("%s of %s: %d pending, %d unacked", s.Kind, strings.Join(s.Consumers, ", "), d.Undelivered(), d.AckPending).fact("health", h.State).
		fact("kind", s.Kind).fact("consumers", s.Consumers).fact("pending", d.Undelivered()).fact("ackPending", d.AckPending).fact("served", !idle)
	f.Check = "subscription.lag"
	f.Subject = s.Name
	worst := subhealth.WorstAndMissed(h.Conditions)
	disabled := slices.ContainsFunc(worst, func(c subhealth.Condition) bool { return c.State == subhealth.Disabled })
	if _, isEndpoint := endpoints.IDOf(s.Name); isEndpoint && disabled {
		f.Found += "; its webhook endpoint is disabled"
		return f
	}
	for _, c := range h.Conditions {
		if c.Endpoint != "" || !c.Unhandled && !c.Overtime && !slices.Contains(lagStates, c.State) {
			continue
		}
		f.Found += "; it " + c.Evidence
		if f.Level == OK && !c.InTime && (c.State != subhealth.Paused || d.Lag() > 0) {
			f = f.level(conditionFinding("", "", c).Level, "%s", c.Remedy)
		}
	}
	if d.Backlog() > e.Lag && f.Level == OK {
		f = f.level(Warning, "%s", e.health.BacklogRemedy(d, "run more processes, raise Concurrency, or find out why the handler is slow"))
		if e.health.WaitsForConnections(s.Name) {
			f.Advice = subhealth.PoolRemedy
		}
	}
	if d.Backlog() > 10*e.Lag {
		f.Level = Error
	}
	return f
}

// checkOutboxes checks that each outbox's outcomes have a reader.
var checkOutboxes = check{"outboxes", func(ctx context.Context, e *examination) ([]Finding, error) {
	readers := map[string]registry.OutcomeReader{}
	read := map[string]bool{}
	for i := range maxSamples {
		list, err := engine.Of(e.m).Registry.OutcomeReaders(ctx)
		if unanswered := (*meshtype.UnansweredError)(nil); err != nil && !errors.As(err, &unanswered) {
			return nil, err
		}
		for _, r := range list {
			before, seen := readers[r.Source]
			readers[r.Source] = r
			read[r.Source] = read[r.Source] || r.Waiting > 0 || seen && (r.Pending < before.Pending || r.AckPending != before.AckPending)
		}
		if len(read) == countTrue(read) {
			break
		}
		if i < maxSamples-1 {
			select {
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-time.After(sampleInterval):
			}
		}
	}
	own := e.sources.Source
	_, known := readers[own]
	unread, err := upkeep.UnreadOutcomes(ctx, e.m)
	if err != nil {
		return nil, err
	}
	for source, n := range unread {
		if _, has := readers[source]; !has { // the outbox's durable was deleted, but its outcomes remain
			readers[source] = registry.OutcomeReader{Pending: n}
		}
	}
	var findings []Finding
	others, silent := 0, 0
	for source, r := range readers {
		if !e.sources.Owns(source) && read[source] {
			others++
		} else if !e.sources.Owns(source) {
			silent++
		}
		if waits := r.Pending + uint64(r.AckPending); !read[source] && waits > 0 {
			f := ok("%s unread: no relay of this outbox is running", quantity.Phrase(waits, "outcome is", "outcomes are")).fact("waiting", waits)
			f.Check = "outboxes.unread"
			f.Subject = source
			f = f.level(Warning, "%s", e.unreadAdvice(source))
			findings = append(findings, f)
		}
	}
	if others+silent > 0 {
		e.outboxFlag = " --outbox " + own
	}
	f := ok("this outbox is %s; relays of %s use this mesh", own, quantity.Phrase(others, "other outbox", "other outboxes")).fact("source", own).fact("others", others).fact("silent", silent).fact("known", known)
	if !known {
		f.Found = fmt.Sprintf("this outbox, %s, has had no relay on this mesh", own)
		f = f.level(Warning, "check that %s name the same mesh", setting.Name("the database, the NATS connection and Prefix", "--database-url, --nats-url and --prefix"))
	}
	return append([]Finding{f}, findings...), nil
}}

// unreadAdvice returns the remedy for unread outcomes under a source id.
func (e *examination) unreadAdvice(source string) string {
	switch {
	case slices.Contains(e.sources.Former, source):
		return "this is a former id of this outbox: start its relay, which reads these outcomes too"
	case slices.Contains(e.sources.Original, source):
		return "this outbox is a copy of that outbox: if the original is gone, run `jetmesh outbox adopt`, else start its relay"
	default:
		return fmt.Sprintf("start its relay; if its database was moved to this one, run `jetmesh outbox adopt %s`; if that outbox is gone, run `jetmesh outbox forget %[1]s`: unread outcomes fill a stream that all outboxes share", source)
	}
}

func countTrue(m map[string]bool) (n int) {
	for _, v := range m {
		if v {
			n++
		}
	}
	return n
}
