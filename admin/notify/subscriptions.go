package notify

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/webhooks/endpoints"
)

// unhealthyAfter is how long a subscription or a cause of the overview may need attention before an alert.
const unhealthyAfter = 5 * time.Minute

// webhooksKey is the key of the one incident about all endpoints that have no process.
const webhooksKey = "webhook endpoints"

// meshHealth has the verdict on each subscription and webhook queue.
type meshHealth struct {
	subs    []meshtype.SubscriptionState
	health  []subhealth.Health // by the index in subs
	partial bool
}

func (s *survey) readHealth(ctx context.Context) (*meshHealth, error) {
	subs, err := engine.Of(s.m).Registry.Subscriptions(ctx)
	if err != nil {
		return nil, err
	}
	facts := subhealth.Read(ctx, subhealth.Sources{Mesh: s.m, Failures: s.cfg.Failures, DB: s.cfg.DB, Schema: s.cfg.Schema}, subs)
	all := &meshHealth{subs: facts.Queues.After(subs), partial: len(facts.Unread) > 0}
	for i := range all.subs {
		all.health = append(all.health, facts.Of(&all.subs[i]))
	}
	return all, nil
}

// subscriptionProblems finds subscriptions whose events wait for a process, and consumers with events and no owner.
func (s *survey) subscriptionProblems(context.Context) (found surveyResult, err error) {
	all, err := s.health()
	if err != nil {
		return found, err
	}
	found.partial = all.partial
	owned := subhealth.ServedInTurn(all.subs) // their events wait for a turn, not for an owner
	for i := range all.subs {
		sub, h := &all.subs[i], &all.health[i]
		for _, consumer := range sub.Consumers {
			owned[consumer] = owned[consumer] || sub.Kind == meshtype.KindOwner && sub.Exists()
		}
		c, unserved := h.Find(subhealth.NoProcess)
		if !unserved || c.Level != subhealth.Attention || h.Waiting == 0 {
			continue
		}
		// A busy process has no pull waiting, so any progress restarts the clock.
		condition := "unserved " + sub.Name
		if d := sub.Durable; d != nil {
			condition = fmt.Sprintln(condition, d.Delivered, d.Answered)
		}
		since := s.conditions.since(condition, s.now)
		p := problem{
			Key: sub.Name, Name: sub.Name, Consumers: sub.Consumers, Early: s.now.Sub(since) < subhealth.UnservedAfter, Advice: c.Remedy + ".",
			Cause: Cause{Text: quantity.Grouped(h.Waiting, "event") + " in the stream", Count: h.Waiting, Since: since, Link: s.link(nil, "subscriptions", sub.Name)},
		}
		if subhealth.IsWebhooks(sub) {
			if !c.Outage {
				continue // only retries are left, which may be hours away
			}
			p.Key = webhooksKey
			p.Name = "the webhook endpoints"
			p.Link = s.link(nil, "webhooks")
		}
		found.problems = append(found.problems, p)
	}
	for _, p := range s.outboxProblems(SourceSubscriptionUnserved).problems {
		if !owned[p.Key] {
			found.problems = append(found.problems, p)
		}
	}
	return found, nil
}

// healthProblems finds the subscriptions that need attention for a reason that no other source reports.
func (s *survey) healthProblems(context.Context) (found surveyResult, err error) {
	all, err := s.health()
	if err != nil {
		return found, err
	}
	found.partial = all.partial
	for i := range all.subs {
		sub, h := &all.subs[i], &all.health[i]
		j := slices.IndexFunc(h.Conditions, func(c subhealth.Condition) bool {
			return c.Level == subhealth.Attention && c.State != subhealth.Failing
		})
		if _, unknown := h.Find(subhealth.Unknown); unknown && j < 0 && !all.partial {
			found.problems = append(found.problems, problem{Key: sub.Name, Name: sub.Name, Consumers: sub.Consumers, stale: true})
		}
		if j < 0 {
			continue
		}
		if h.Conditions[j].State == subhealth.NoProcess || h.Conditions[j].Endpoint != "" { // it has another source, but is not resolved
			found.problems = append(found.problems, problem{Key: sub.Name, Name: sub.Name, Consumers: sub.Consumers, Early: true})
			continue
		}
		c, since := h.Conditions[j], s.conditions.since("unhealthy "+sub.Name, s.now)
		p := problem{
			Key: sub.Name, Name: sub.Name, ID: c.State, Consumers: sub.Consumers, Early: s.now.Sub(since) < unhealthyAfter, Advice: c.Remedy + ".",
			Cause: Cause{Text: shortLine("It " + c.Evidence + "."), Count: h.Waiting, Since: since, Link: s.link(nil, "subscriptions", sub.Name)},
		}
		if c.Overtime { // the events have failed for long enough
			p.Early = false
			p.Since = c.Since
			p.Count = max(h.Waiting, h.Retrying)
		}
		if c.State == subhealth.Restored || len(c.MissingTypes) > 0 || c.Head != nil { // it has lasted, or does not end by itself
			p.Early = false
		}
		if id, isEndpoint := endpoints.IDOf(sub.Name); isEndpoint {
			created, err := s.endpoints()
			if err != nil {
				return found, err
			}
			p.Name = "endpoint " + created[sub.Name].Name
			p.Link = s.link(nil, "webhooks", id)
		}
		found.problems = append(found.problems, p)
	}
	return found, nil
}
