package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/outboxname"
	failureview "jetmesh/internal/engine/view"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/retry"
	"jetmesh/internal/text/consoleurl"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/upkeep"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/webhook"
)

const (
	surveyInterval = 15 * time.Second
	surveyTimeout  = time.Minute
)

// A surveyResult holds the problems that a survey found for one source.
type surveyResult struct {
	problems []problem
	partial  bool // problems may be missing, so no incident may be resolved
}

// A survey is one check of the mesh for problems that need an operator.
type survey struct {
	*Notifier
	now       time.Time
	outboxes  []findings
	hide      hideFunc
	endpoints func() (map[string]endpoints.Endpoint, error) // returns the webhook endpoints by subscription; reads them at most once
	states    func() ([]webhook.Known, error)
	health    func() (*meshHealth, error)
}

// runSurveys runs surveys periodically until ctx ends.
func (n *Notifier) runSurveys(ctx context.Context) {
	for failures := 0; ; {
		if err := n.survey(ctx); err == nil {
			failures = 0
		} else {
			failures++
			if failures%40 == 2 && ctx.Err() == nil { // one failure is normal while the views are loading
				pgoutage.Retry(n.log, n.cfg.DB, err).Msg("cannot check the mesh for problems; alerts may be late")
			}
		}
		if retry.Sleep(ctx, n.surveyInterval) != nil {
			return
		}
	}
}

// survey checks the mesh once, and updates the incidents. It reads only the sources that the rules for people need. If a
// source cannot be read, its incidents stay as they are.
func (n *Notifier) survey(ctx context.Context) error {
	n.surveying.Lock()
	defer n.surveying.Unlock()
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	n.conditions.begin()
	if err := n.view.catchUp(ctx, farFuture); err != nil {
		return err
	}
	rules := n.view.matchingRules(func(r *Rule) bool { return r.Enabled && slices.ContainsFunc(r.Receivers, Receiver.forPeople) })
	if len(rules) == 0 {
		return nil
	}
	s := &survey{Notifier: n, hide: n.hider(ctx), now: n.surveyClock().UTC()}
	s.states = sync.OnceValues(func() ([]webhook.Known, error) { return webhook.NewStates(n.m).All(ctx) })
	s.health = sync.OnceValues(func() (*meshHealth, error) { return s.readHealth(ctx) })
	s.endpoints = sync.OnceValues(func() (map[string]endpoints.Endpoint, error) {
		list, err := endpoints.NewRegistry(n.m).List(ctx)
		by := make(map[string]endpoints.Endpoint, len(list))
		for _, e := range list {
			by[endpoints.SubscriptionOf(e.ID)] = e
		}
		return by, err
	})
	errs := []error{s.shareFindings(ctx)}
	if err := s.readFindings(ctx); err != nil {
		return err
	}
	isWanted := func(source string) bool {
		return slices.ContainsFunc(rules, func(r Rule) bool { return r.covers(source) })
	}
	results := map[string]surveyResult{}
	conclude := func(source string, found surveyResult, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", source, err))
			return
		}
		results[source] = found
		for i := range rules {
			if rules[i].covers(source) {
				errs = append(errs, n.report(ctx, &rules[i], source, found, s.now))
			}
		}
	}
	for source, find := range map[string]func(context.Context) (surveyResult, error){
		SourceDispatchFailed: s.eventProblems, SourceCommandFailed: s.commandProblems, SourceSagaDead: s.sagaProblems,
		SourceEndpointDisabled: s.webhookProblems, SourceSubscriptionUnserved: s.subscriptionProblems, SourceRelayStalled: s.relayProblems,
		SourceSubscriptionUnhealthy: s.healthProblems,
	} {
		if isWanted(source) || isWanted(SourceOutboxUnhealthy) { // that one takes what the others leave
			found, err := find(ctx)
			conclude(source, found, err)
		}
	}
	if isWanted(SourceOutboxUnhealthy) {
		found, err := s.overviewProblems(ctx, results)
		conclude(SourceOutboxUnhealthy, found, err)
	}
	return errors.Join(errs...)
}

func (s *survey) link(filter url.Values, path ...string) string {
	return consoleurl.Page(s.cfg.ConsoleURL, filter, path...)
}

// eventProblems finds failed events in the outboxes' findings. For webhook endpoints, and for outboxes that no
// notifier reads, it uses the failure records.
func (s *survey) eventProblems(ctx context.Context) (surveyResult, error) {
	found := s.outboxProblems(SourceDispatchFailed)
	var covered []string
	for _, o := range s.outboxes {
		found.partial = found.partial || o.Partial
		if !o.stale(s.now) {
			covered = append(covered, o.Sources...)
		}
	}
	groups, fresh := s.cfg.Failures.GroupsBeside(meshtype.RecordFilter{Status: meshtype.RecordFailed}, covered)
	if fresh.Stale {
		found.partial = true
		return found, nil
	}
	if err := upkeep.SubtractDiscarded(ctx, s.m, s.cfg.Failures, groups); err != nil {
		return found, err
	}
	for _, g := range groups {
		if g.Total == 0 {
			continue
		}
		p := failedEventsProblem(g.Consumer, g.EventType, g.Fingerprint, g.Total-g.Retryable, g.FirstSeenAt)
		p.Link = s.link(url.Values{"fingerprint": {g.Fingerprint}, "subscription": {g.Subscription}}, "failures")
		p.Advice = "fix the cause, then replay the events.\njetmesh dead replay --subscription " + g.Subscription
		p.Sample = shortLine(s.hide(g.Source, g.Error))
		p.sample = func() string { return s.recordSample(g) }
		if _, isHook := endpoints.IDOf(g.Subscription); isHook {
			made, err := s.endpoints()
			if err != nil {
				return found, err
			}
			e, exists := made[g.Subscription]
			if !exists {
				continue
			}
			p.Key = g.Subscription
			p.Name = "endpoint " + e.Name
			p.Advice = "ask the endpoint's owner to fix it, then replay or discard the events in the console."
			if g.ErrorCode == webhook.CodeTransform {
				p.Advice = "correct the endpoint's transformation, then replay the events in the console."
			}
		}
		found.problems = append(found.problems, p)
	}
	return found, nil
}

func failedEventsProblem(consumer, eventType, fingerprint string, exhausted int, since time.Time) problem {
	return problem{
		Source: SourceDispatchFailed, Key: consumer, Name: consumer, ID: cmp.Or(fingerprint, eventType), Consumers: []string{consumer}, Type: eventType,
		Early: exhausted == 0, Cause: Cause{Text: quantity.Grouped(exhausted, "event") + " of type " + eventType, Count: exhausted, Since: since.UTC()},
	}
}

func (s *survey) recordSample(g *failureview.FailureGroup) string {
	records, _ := s.cfg.Failures.Of(g.Sample)
	for _, r := range records {
		if r.Subscription == g.Subscription {
			return sampleOf(r.AggregateType, r.AggregateID, cmp.Or(s.hide(r.Source, r.ErrorMessage), r.ErrorCode))
		}
	}
	return ""
}

func (s *survey) commandProblems(context.Context) (found surveyResult, err error) {
	if s.cfg.Commands.Freshness().Stale {
		return found, errors.New("the commands have not been read from NATS")
	}
	found.problems = s.failingCommandProblems()
	for _, g := range s.cfg.Commands.Exhausted() {
		c := &g.Latest
		found.problems = append(found.problems, problem{
			Key: c.Consumer, Name: c.Consumer, ID: c.Type, Consumers: []string{c.Consumer}, Type: c.Type,
			Advice: "fix the cause, then replay or skip the commands.\njetmesh commands replay --status failing --subscriber " + c.Consumer,
			Cause: Cause{
				Text: quantity.Grouped(g.Total, "command") + " of type " + c.Type, Count: g.Total, Since: g.Since.UTC(),
				Sample: sampleOf(c.AggregateType, c.AggregateID, cmp.Or(s.hide("", c.ErrorMessage), c.ErrorCode)),
				Link:   s.link(url.Values{"status": {"failed"}, "consumer": {c.Consumer}, "commandType": {c.Type}}, "commands"),
			},
		})
	}
	return found, nil
}

func (s *survey) sagaProblems(context.Context) (surveyResult, error) {
	return s.outboxProblems(SourceSagaDead), nil
}

// relayProblems finds stalled and silent relays. It also reports outboxes that no notifier can read, which means that Postgres or
// the servers that run the relay are down.
func (s *survey) relayProblems(ctx context.Context) (surveyResult, error) {
	found := s.outboxProblems(SourceRelayStalled)
	for _, o := range s.outboxes {
		if o.stale(s.now) {
			advice := "check this Postgres and its jetmesh serve.\njetmesh doctor"
			succeeded := slices.ContainsFunc(s.outboxes, func(other findings) bool { return other.Home == o.Home && !other.stale(s.now) })
			if len(o.Sources) > 0 {
				if guess := outboxname.GuessSuccessor(s.namesBySource(), o.Sources[0]); succeeded || guess != "" {
					advice = "check this Postgres and its jetmesh serve. " + guess + "Only if this outbox was recreated or detached:\njetmesh outbox retire " + o.Sources[0]
				}
			}
			found.problems = append(found.problems, problem{
				Key: o.Key, Name: o.Name, ID: "unread", Early: s.now.Sub(s.conditions.since("unread "+o.Key, s.now)) < relayMissingAfter,
				Advice: advice,
				Cause:  Cause{Text: "No admin server can read this outbox: its Postgres is down or locked, or its jetmesh serve has stopped.", Since: o.At, Link: s.link(nil, "")},
			})
		}
	}
	err := s.addSilentRelays(ctx, &found)
	reports, readErr := subhealth.ErrorsInNATS(ctx, s.m)
	for _, r := range reports { // while Postgres is down, only NATS has the relay's error
		database, _, _ := strings.Cut(r.Outbox, ".")
		for i, p := range found.problems {
			if r.Role == lasterror.Relay && (len(s.outboxes) <= 1 || p.Name == "outbox "+database || p.Name == "outbox "+r.Outbox) {
				found.problems[i].explainBy(r)
			}
		}
	}
	return found, errors.Join(err, readErr)
}

// explainBy gives a relay's problem the error that the relay reports.
func (p *problem) explainBy(r lasterror.Report) {
	p.Sample = shortLine(r.Error)
	p.Advice = r.Remedy + ".\njetmesh doctor"
}

// webhookProblems finds endpoints that are failing or were disabled automatically. It ignores those that a person
// disabled.
func (s *survey) webhookProblems(context.Context) (found surveyResult, err error) {
	states, err := s.states()
	if err != nil {
		return found, err
	}
	for _, st := range states {
		id := st.Subscription + "." + st.Endpoint
		p := problem{Key: id, Name: "endpoint " + id, Cause: Cause{Count: 1}}
		h := subhealth.EndpointOf(st).Health(subhealth.Health{}, s.now)
		c, holds := h.Find(subhealth.Disabled, subhealth.Retrying)
		p.Since = c.Since
		p.Early = c.Level != subhealth.Attention
		switch {
		case !holds, st.Disabled && p.Early:
			continue
		case st.Disabled:
			p.ID = "disabled"
			p.Text = shortLine("It was disabled, and its events wait: " + st.Reason)
			p.Advice = "ask the endpoint's owner to fix it. Then test and enable it on its page in the console."
		default:
			p.ID = "failing"
			p.Text = "Every request is failing."
			p.Advice = "read the endpoint's responses in the console, and ask its owner to fix it."
		}
		if _, isHook := endpoints.IDOf(st.Subscription); isHook {
			made, err := s.endpoints()
			if err != nil {
				return found, err
			}
			e, exists := made[st.Subscription]
			if !exists {
				continue
			}
			id = e.ID
			p.Name = "endpoint " + e.Name
			p.Consumers = e.Consumers
		}
		p.Link = s.link(nil, "webhooks", id)
		p.sample = func() string {
			records, _, _, _ := s.cfg.Failures.List(meshtype.RecordFilter{Subscription: st.Subscription, Status: meshtype.RecordFailed}, 1, "")
			if len(records) == 0 {
				return ""
			}
			return sampleOf(records[0].AggregateType, records[0].AggregateID, s.hide(records[0].Source, records[0].ErrorMessage))
		}
		found.problems = append(found.problems, p)
	}
	return found, nil
}
