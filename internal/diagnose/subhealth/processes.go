package subhealth

import (
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/obs/version"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/saga/command"
)

// hasNoProcess is false in doubt. A process whose handlers are all busy does not pull, so the roster decides.
func (s *subject) hasNoProcess() bool {
	if s.sub.Durable == nil {
		return s.Queues.Unserved
	}
	_, isEndpoint := endpoints.IDOf(s.sub.Name)
	// The endpoints of a process share one record in the roster, which lists only one of them.
	if IsWebhooks(s.sub) && s.sub.Durable.AckPending > 0 && (s.webhooksListed || s.webhooksPull) {
		return false
	}
	mayBeDisabled := isEndpoint && s.Endpoints == nil
	return s.Running != nil && !s.Running[s.sub.Name] && s.sub.Durable.Waiting == 0 && !mayBeDisabled
}

func (s *subject) process() {
	if _, isEndpoint := endpoints.IDOf(s.sub.Name); isEndpoint && s.isDisabled() {
		return // nothing runs it until it is enabled
	}
	failing := slices.IndexFunc(s.Errors, func(r lasterror.Report) bool {
		return slices.Contains(r.Subscriptions, s.sub.Name) || r.Role == lasterror.Webhook && IsWebhooks(s.sub)
	})
	if s.hasNoProcess() {
		c := s.noProcess()
		if waits := s.waits[s.sub.Name]; len(waits) > 0 {
			c.Service = ""
			c.Remedy = "start a process on the database " + s.ErrorText(waits[0].BoundTo) + "; or, for process " + waits[0].instance + ", " + waits[0].Remedy()
		}
		if failing >= 0 {
			c.Remedy = "process " + s.Errors[failing].Instance + " keeps failing; " + s.Errors[failing].Remedy
		}
		s.add(c)
	}
	if failing >= 0 {
		r := s.Errors[failing]
		s.add(Condition{State: ProcessFailing, Level: Attention, Evidence: "keeps failing in process " + r.Instance + ": " + s.ErrorText(r.Error), Remedy: r.Remedy, Since: r.Since})
	}
}

func (s *subject) noProcess() Condition {
	waiting := s.waiting
	if s.sub.Durable == nil {
		for _, consumer := range s.sub.Consumers {
			waiting += s.unrouted[endpoints.RouterOf(consumer)]
		}
	}
	c := Condition{
		State: NoProcess, Level: attentionIf(waiting > 0 && !s.waitsOnPurpose()), Evidence: "has no process", Since: s.ages.oldest,
		Remedy: fmt.Sprintf("start its service; only if that is gone for good, run `jetmesh subs rm %s`", s.sub.Name),
	}
	c.Outage = c.Level == Attention && (s.sub.Durable == nil || s.sub.Durable.Pending > 0)
	switch service := s.ServiceOf(s.sub); {
	case IsWebhooks(s.sub):
		c.Remedy = "run `jetmesh serve` with the role webhook"
	case s.sub.Name == command.BridgeConsumer && (service == "" || service == version.OwnService || s.services.running[service]):
		c.Remedy = "run `jetmesh serve` with the role commands, or a service with Config.Commands"
	case s.services.running[service]:
		c.Remedy = fmt.Sprintf("the service %s runs without it: start a process that has its handlers; only if those are gone for good, run `jetmesh subs rm %s`", service, s.sub.Name)
	case service != "":
		c.Service = service
		c.Remedy = fmt.Sprintf("start the service %s; only if that is gone for good, run `jetmesh subs rm %s`", service, s.sub.Name)
	}
	return c
}

// crashLoop needs three processes that started one after another. Replicas that are killed together are no loop.
func (s *subject) crashLoop() {
	starts := slices.CompactFunc(slices.Clone(s.crashes[s.sub.Name]), func(a, b time.Time) bool { return a.Sub(b).Abs() < time.Second })
	if len(starts) >= 3 {
		s.add(Condition{
			State: Crashing, Level: attentionIf(s.waiting > 0 && !s.waitsOnPurpose()), Since: starts[0],
			Evidence: fmt.Sprintf("keeps crashing: %d of its processes died within a minute of their start", len(starts)),
			Remedy:   "read the service's log, see whether it runs out of memory, or roll back its deploy",
		})
	}
}

func (s *subject) starvation() {
	for _, p := range s.troubled[s.sub.Name] {
		for _, starved := range p.Starved {
			if starved.Subscription != s.sub.Name {
				continue
			}
			waited := max(s.Now.Sub(starved.Since), 0)
			c := Condition{
				State: Starved, Level: attentionIf(waited >= starvedAfter), Since: starved.Since, Evidence: "gets no database connection in process " + p.Instance,
				Remedy: "find what holds the connections of that process's pool, or raise pool_max_conns",
				Facts:  map[string]any{"instance": p.Instance, "waitedSeconds": waited.Round(time.Millisecond).Seconds()},
			}
			if starved.Outage != "" {
				c.Evidence += ": " + s.ErrorText(starved.Outage)
				c.Remedy = "bring the handlers' Postgres back, or correct its address, login or limit of connections"
				c.Outage = c.Level == Attention
			}
			s.add(c)
		}
	}
}

func (s *subject) hungHandlers() {
	first, total, limit := len(s.found), 0, 0
	for _, p := range s.troubled[s.sub.Name] {
		for _, h := range p.Hung {
			if h.Subscription != s.sub.Name {
				continue
			}
			total += h.Handlers
			limit = h.Limit
			running := max(s.Now.Sub(h.Since), 0).Round(time.Millisecond)
			s.add(Condition{
				State: Hung, Level: Attention, Since: h.Since,
				Evidence: fmt.Sprintf("hangs in process %s: %s past the Timeout, the oldest on event %s", p.Instance, quantity.Of(h.Handlers, "handler"), h.EventID),
				Remedy:   fmt.Sprintf("restart process %s, and make the handler return when its context ends; if the same events hang again, skip them first", p.Instance),
				Facts:    map[string]any{"instance": p.Instance, "handlers": h.Handlers, "eventId": h.EventID, "oldestAgeSeconds": running.Seconds()},
			})
		}
	}
	for i := first; limit > 0 && i < len(s.found); i++ {
		s.found[i].Evidence += fmt.Sprintf("; hung handlers hold %d of the Limit's %d slots", min(total, limit), limit)
		s.found[i].Outage = total >= limit
	}
}

// hangingSlots finds a process whose slots all hold unusually long runs, or a Limit that such runs fill. It calls nobody,
// because the Timeout says how long a handler may take.
func (s *subject) hangingSlots() {
	if s.sub.Durable == nil || IsWebhooks(s.sub) || s.waitsOnPurpose() {
		return
	}
	hanging := 0
	for _, p := range s.troubled[s.sub.Name] {
		info := p.Subscription(s.sub.Name)
		for _, b := range p.Busy {
			if b.Subscription != s.sub.Name {
				continue
			}
			hanging += b.Hanging
			var slots int
			where := "in process " + p.Instance
			switch {
			case info.Load != nil && b.Hanging >= max(info.Load.Slots, 1):
				slots = b.Hanging
			case b.Hanging > 0 && info.LimitConcurrency > 0 && hanging >= info.LimitConcurrency:
				slots = hanging
				where = "of its Limit"
			default:
				continue
			}
			remedy := fmt.Sprintf("%s; to free a slot now, run `jetmesh events cancel %s` with `--retry` or `--skip`", slowRemedy, b.EventID)
			if !slices.ContainsFunc(p.Running, func(run roster.Run) bool { return run.EventID == b.EventID && run.CanCancel }) {
				remedy = slowRemedy + "; or restart that process"
			}
			if b.AwaitsNote {
				remedy = noteRemedy
			}
			if s.waiting-s.waitingAsPlanned() > slots {
				s.add(Condition{
					State: Stalled, Level: Notice, Since: b.Since, Remedy: remedy, InTime: true,
					Evidence: fmt.Sprintf("has long runs in all slots %s, and %s", where, s.describeBusy(b)),
				})
			}
		}
	}
}

// LongRun describes a handler of the subscription that has run for long, but is within its Timeout. It returns "" if there
// is none.
func (f *Facts) LongRun(subscription string) string {
	return f.describeRun(subscription, func(roster.Busy) bool { return true })
}

// LongRunBefore is [Facts.LongRun] for a run that explains an event's wait: its own, one that is as old as the wait, or one
// that leaves the event no slot.
func (f *Facts) LongRunBefore(subscription, eventID string, waited time.Duration) string {
	return f.describeRun(subscription, func(b roster.Busy) bool {
		return b.Full || b.EventID == eventID || waited-f.Now.Sub(b.Since) < roster.BusyAfter
	})
}

func (f *Facts) describeRun(subscription string, counts func(roster.Busy) bool) string {
	for _, p := range f.troubled[subscription] {
		for _, b := range p.Busy {
			if b.Subscription == subscription && b.EventID != "" && counts(b) {
				return fmt.Sprintf("process %s %s", p.Instance, f.describeBusy(b))
			}
		}
	}
	return ""
}

const noteRemedy = "the events are not at fault: another transaction holds the notes or the inbox. If its machine has died, Postgres ends it 10 s after the Timeout"

func (f *Facts) describeBusy(b roster.Busy) string {
	activity := "handling"
	if b.AwaitsNote {
		activity = "waiting for the inbox note of"
	}
	return fmt.Sprintf("has been %s event %s for %s", activity, b.EventID, minutes(f.Now.Sub(b.Since)))
}
