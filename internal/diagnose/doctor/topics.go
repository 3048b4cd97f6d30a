package doctor

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/upkeep"
)

// maxListedSubscribers bounds the findings of each check about subscribers.
const maxListedSubscribers = 20

var checkNameByReason = map[string]string{
	topicwatch.Exhausted: "topics.stopped", topicwatch.Failing: "topics.stopped", topicwatch.Behind: "topics.stopped",
	topicwatch.Abandoned: "topics.abandoned", topicwatch.HoldsLog: "topics.retention", topicwatch.DeclaresLess: "topics.declared",
	topicwatch.Unsubscribed: "topics.unsubscribed", topicwatch.Rebuilding: "topics.rebuild", topicwatch.Corrupt: "topics.corrupt",
	topicwatch.NotSubscribed: "topics.unsubscribed", topicwatch.LateHistory: "topics.order",
}

// checkSubscribers reports the subscribers that need an operator, and the types that have no subscriber.
var checkSubscribers = check{"topics.subscribers", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	if e.topics, err = topicwatch.ReadMesh(ctx, e.m); err != nil {
		return nil, err
	}
	if types := e.topics.Unheard(); len(types) > 0 {
		f := ok("no subscriber takes %s; the events are kept for their retention", joinFirstFew(types, ", ")).fact("types", types)
		f.Check = "topics.no_subscriber"
		findings = append(findings, f)
	}
	for _, r := range e.topics.Reports {
		if r.OmittedTypes > 0 {
			f := ok("%d of its %d published types do not fit into its report; they are delivered, but not listed or watched", r.OmittedTypes, r.OmittedTypes+len(r.Types)).
				fact("omittedTypes", r.OmittedTypes).level(Warning, "publish fewer types: put ids and other values into the payload")
			f.Check = "topics.types"
			f.Subject = r.Name
			findings = append(findings, f)
		}
	}
	findings = append(findings, unpublishedFindings(e.topics)...)
	if len(e.topics.Subscribers) == 0 && len(e.topics.Unheard()) == 0 {
		return findings, nil
	}
	durables, err := engine.Of(e.m).Registry.Durables(ctx)
	if _, unanswered := errors.AsType[*meshtype.UnansweredError](err); unanswered {
		return findings, nil // checkSubscriptions reports the error; without durables, owners would seem missing
	} else if err != nil {
		return findings, err
	}
	findings = append(findings, severalOutboxesFindings(e.topics, durables)...)
	processes, err := upkeep.Processes(ctx, e.m)
	if err != nil {
		return findings, err
	}
	var unwritten map[topicwatch.Route]bool
	if e.sources.Source != "" {
		unwritten, err = e.topics.ReadUnwritten(ctx, e.read, e.Schema, processes) // the other problems are still reported
	}
	listed, more := map[string]int{}, 0
	for _, p := range append(e.topics.Problems(durables, processes, e.m.Now()), e.topics.WrittenOnly(durables, processes, unwritten)...) {
		f := problemFinding(p)
		if p.Reason == topicwatch.Exhausted || p.Reason == topicwatch.Corrupt {
			f.Level = Error
		}
		if p.Reason == topicwatch.NotSubscribed {
			f = f.advises(advice.WrittenOnly)
		}
		f.Check = checkNameByReason[p.Reason]
		f.Subject = p.Consumer
		listed[f.Check]++
		if listed[f.Check] > maxListedSubscribers {
			more++
			continue
		}
		findings = append(findings, f)
	}
	if more > 0 {
		findings = append(findings, ok("and %s of subscribers", quantity.Of(more, "more problem")).level(Warning, "`jetmesh topics ls` lists all subscribers"))
	}
	return findings, err
}}

// severalOutboxesFindings names the ordered subscribers that get one aggregate type from several outboxes.
func severalOutboxesFindings(m *topicwatch.Mesh, durables []meshtype.Durable) (findings []Finding) {
	for _, s := range m.Subscribers {
		if len(findings) == maxListedSubscribers || !slices.ContainsFunc(durables, func(d meshtype.Durable) bool { return d.Ordered && slices.Contains(d.Consumers, s.Consumer) }) {
			continue
		}
		if aggregateType, outboxes := s.SharedAggregateType(m.Reports); aggregateType != "" {
			f := ok("it gets the events of aggregate type %s from %s, which have no common order", aggregateType, joinFirstFew(outboxes, " and ")).
				level(Warning, "if they publish about the same aggregates, write handlers that are right in any order").advises(advice.SeveralOutboxes)
			f.Check = "topics.order"
			f.Subject = s.Consumer
			findings = append(findings, f)
		}
	}
	return findings
}

// unpublishedFindings lists the subscribed types that have had no event. That is no warning, since a type may be new or rare.
func unpublishedFindings(m *topicwatch.Mesh) []Finding {
	published := subscribers.Published(m.Reports)
	var awaited []string
	for _, s := range m.Subscribers {
		for _, eventType := range s.Active() {
			if published != nil && !published[eventType] {
				awaited = append(awaited, eventType)
			}
		}
	}
	if len(awaited) == 0 {
		return nil
	}
	slices.Sort(awaited)
	awaited = slices.Compact(awaited)
	f := ok("subscribers wait for the first event of %s", joinFirstFew(awaited, ", ")).fact("types", awaited)
	f.Check = "topics.no_events"
	return []Finding{f}
}

// checkTopicLog reports published events that wait for the relay.
var checkTopicLog = check{"topics.waiting", func(ctx context.Context, e *examination) ([]Finding, error) {
	var log topicwatch.Log
	err := e.read(ctx, func(tx pgx.Tx) (err error) {
		log, err = topicwatch.ReadLog(ctx, tx, e.Schema)
		return err
	})
	if err != nil {
		return nil, err
	}
	if e.holdsSchedule() {
		log.Due = topicwatch.Backlog{}
	}
	p, stalled := log.Stall(e.topics, e.Unpublished)
	if !stalled {
		return nil, nil
	}
	waited := time.Since(p.Since)
	f := problemFinding(p).fact("oldestSeconds", seconds(waited))
	f.Found += "; the oldest has waited for " + formatAge(waited)
	if waited > 10*e.Unpublished {
		f.Level = Error
	}
	return []Finding{f}, nil
}}

func problemFinding(p topicwatch.Problem) Finding {
	return ok("%s", p.Text).fact("reason", p.Reason).fact("events", p.Events).level(Warning, "%s", p.Advice)
}
