package doctor

import (
	"cmp"
	"slices"
	"time"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine/meshtype"
)

// stoppedServiceFact marks the findings that follow from a stopped service. It has the name, found and advice of the one
// finding that stands for them all.
const stoppedServiceFact = "stoppedService"

// webhookRole stands for the service of all endpoints and their routers.
const webhookRole = "role webhook"

// ageSlack allows for ages that checks have measured one after the other, by the clocks of two servers.
const ageSlack = time.Minute

// A stoppedService has no process.
type stoppedService struct {
	subhealth.StoppedService
	marked []*Finding
	unsent time.Duration // the age of its oldest event that the relay keeps in the outbox
}

// markStoppedServices adds the stoppedServiceFact. Call it after putCausesFirst.
func (e *examination) markStoppedServices(findings []Finding) {
	if e.health == nil {
		return
	}
	all, bySubscription, byConsumer := e.stoppedServices()
	for _, f := range findings {
		if subhealth.IsRouterConsumer(f.Subject) && e.health.Queues.Unserved && byConsumer[f.Subject] == nil { // NATS may have lost the router
			byConsumer[f.Subject] = all[webhookRole]
		}
	}
	for i := range findings {
		f := &findings[i]
		var s *stoppedService
		switch {
		case f.Level == OK || f.cause != "":
		case f.Check == "subscription.lag":
			s = bySubscription[f.Subject]
		case f.unserved:
			s = all[webhookRole]
		case f.Check == checkWaitingConsumers.name && byConsumer[f.Subject] != nil:
			s = byConsumer[f.Subject]
			s.addUnsent(f)
		case f.Check == checkStalledEvents.name, f.Facts["reason"] == topicwatch.Behind, f.Facts["reason"] == topicwatch.Abandoned:
			s = byConsumer[f.Subject]
		}
		if s != nil {
			s.marked = append(s.marked, f)
		}
	}
	for _, s := range all {
		for i := range findings {
			if f := &findings[i]; f.Level != OK && f.cause == "" && e.isBacklogOf(s, f) {
				s.marked = append(s.marked, f)
			}
		}
		for _, f := range s.marked {
			*f = f.fact(stoppedServiceFact, map[string]any{"name": s.Name, "found": s.Evidence(), "advice": s.Remedy})
		}
	}
}

// stoppedServices also finds those for which no event waits. The maps leave out subscriptions with another fault.
func (e *examination) stoppedServices() (all, bySubscription, byConsumer map[string]*stoppedService) {
	all, bySubscription, byConsumer = map[string]*stoppedService{}, map[string]*stoppedService{}, map[string]*stoppedService{}
	subs := e.health.Queues.After(e.subscriptions)
	health := e.health.All(subs)
	for _, s := range subhealth.StoppedServices(health) {
		all[s.Name] = &stoppedService{StoppedService: s}
	}
	for _, sub := range subs {
		h := health[sub.Name]
		c, stopped := h.Find(subhealth.NoProcess)
		idle := subhealth.StoppedService{Name: c.Service, Remedy: "start the service " + c.Service + "; only if it is gone for good, remove its subscribers with `jetmesh subs rm`"}
		if stopped && subhealth.IsWebhooks(&sub) {
			c.Service = webhookRole
			idle = subhealth.StoppedService{Name: webhookRole, Subscriptions: []string{"webhook endpoints"}, Remedy: c.Remedy}
		}
		if _, faulty := h.Find(subhealth.Altered, subhealth.Crashing); c.Service == "" || faulty {
			continue
		}
		all[c.Service] = cmp.Or(all[c.Service], &stoppedService{StoppedService: idle})
		if s := all[c.Service]; c.Service == webhookRole {
			s.Waiting += h.Waiting
			if sub.Durable != nil && !c.Since.IsZero() && (s.Since.IsZero() || c.Since.Before(s.Since)) {
				s.Since = c.Since
			}
		}
		bySubscription[sub.Name] = all[c.Service]
		if sub.Kind == meshtype.KindOwner {
			for _, consumer := range sub.Consumers {
				byConsumer[consumer] = all[c.Service]
			}
		}
	}
	return all, bySubscription, byConsumer
}

// addUnsent counts the events of a finding of checkWaitingConsumers, which NATS lacks.
func (s *stoppedService) addUnsent(f *Finding) {
	rows, _ := f.Facts["rows"].(int64)
	secs, _ := f.Facts["oldestAgeSeconds"].(float64)
	s.unsent = max(s.unsent, time.Duration(secs*float64(time.Second)))
	s.Waiting += int(rows)
	if len(s.Subscriptions) == 0 {
		s.Subscriptions = []string{f.Subject}
	}
}

// isBacklogOf reports whether a finding about the whole outbox is about events no older than those of a service.
func (e *examination) isBacklogOf(s *stoppedService, f *Finding) bool {
	secs, _ := f.Facts["oldestAgeSeconds"].(float64)
	oldest := time.Duration(secs * float64(time.Second))
	waited := s.unsent
	switch {
	case !e.lease.Held():
		return false
	case f.Check == "outbox.unsettled" && !s.Since.IsZero():
		waited = max(waited, e.health.Now.Sub(s.Since))
	case f.Check != "outbox.unsettled" && f.Check != "outbox.unpublished":
		return false
	}
	return waited > 0 && oldest <= waited+ageSlack
}

// FoldServices replaces the findings that follow from a stopped service with one, in the place of the first and with the
// worst level. The findings may have come as JSON.
func FoldServices(findings []Finding) (folded []Finding) {
	for _, f := range findings {
		service, _ := f.Facts[stoppedServiceFact].(map[string]any)
		name, _ := service["name"].(string)
		if name == "" {
			folded = append(folded, f)
			continue
		}
		i := slices.IndexFunc(folded, func(other Finding) bool { return other.Check == "service" && other.Subject == name })
		switch {
		case i < 0:
			found, _ := service["found"].(string)
			advice, _ := service["advice"].(string)
			folded = append(folded, Finding{Check: "service", Subject: name, Level: f.Level, Found: found, Advice: advice,
				Facts: map[string]any{stoppedServiceFact: service}, Runbook: "docs/operating/runbook.md#a-service-is-not-running"})
		case f.Level == Error:
			folded[i].Level = Error
		}
	}
	return folded
}
