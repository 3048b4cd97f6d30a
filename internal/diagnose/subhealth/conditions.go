package subhealth

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/webhooks/endpoints"
)

const (
	behindAfter  = 5 * time.Minute  // how long an event may wait before its subscription counts as behind
	stuckAfter   = 30 * time.Minute // and before that needs a person
	stalledAfter = 90 * time.Second
	starvedAfter = 30 * time.Second // how long handlers may lack a connection, as in a restart, before that needs a person

	// UnservedAfter is how long events may wait for an owner, as in a deploy, before that needs a person.
	UnservedAfter = 2 * time.Minute
	// RelayStuckAfter is how long an event may wait for an active relay before that needs a person.
	RelayStuckAfter = 5 * time.Minute
)

// A subject is one subscription with the facts about it.
type subject struct {
	*Facts
	sub      *meshtype.SubscriptionState
	failures Failures
	waiting  int
	ages     ages
	found    []Condition
}

func (f *Facts) subject(sub *meshtype.SubscriptionState) *subject {
	q := f.Queues.ByName[sub.Name]
	s := &subject{Facts: f, sub: sub, failures: f.Failures[sub.Name], waiting: q.Waiting}
	if q.Waiting > 0 {
		s.ages = q.ages
	}
	if sub.Lag() > 0 {
		s.waiting += int(sub.Lag())
		s.ages = f.Oldest.of(sub.Durable)
	}
	if d := sub.Durable; d != nil && d.FairQueue != nil {
		s.waiting += d.FairQueue.Events
		if d.FairBy != "" { // the oldest event may be that of another endpoint's tenant
			s.ages.add(d.FairQueue.OldestAt)
		}
	}
	return s
}

// conditions runs every check, causes first. A check may take its remedy from the earlier conditions, but never its level.
func (s *subject) conditions() []Condition {
	for _, check := range []func(){s.endpoints, s.subscribers, s.filters, s.division, s.restore, s.pause, s.process, s.crashLoop, s.starvation, s.hungHandlers, s.stall, s.timeouts, s.hangingSlots, s.exhaustion, s.relay, s.retries, s.held, s.longLine, s.backlog, s.doubt} {
		check()
	}
	return s.found
}

func (s *subject) add(c Condition) { s.found = append(s.found, c) }

func (s *subject) pausedUntil() time.Time {
	if d := s.sub.Durable; d != nil && d.Paused {
		return cmp.Or(d.PausedUntil, s.Now)
	}
	if q := s.sub.Queue; q != nil && q.PausedUntil.After(s.Now) {
		return q.PausedUntil
	}
	return time.Time{}
}

func (s *subject) isDisabled() bool {
	all := s.Endpoints[s.sub.Name]
	return len(all) > 0 && !slices.ContainsFunc(all, func(e Endpoint) bool { return !e.Disabled })
}

// waitsOnPurpose reports whether somebody has stopped the deliveries. An endpoint that jetmesh has disabled needs a
// person anyway.
func (s *subject) waitsOnPurpose() bool {
	return s.isDisabled() || !s.pausedUntil().IsZero() || s.awaitsRepair()
}

func (s *subject) endpoints() {
	for _, e := range s.Endpoints[s.sub.Name] {
		s.found = append(s.found, e.Conditions(s.Now)...)
	}
}

func (s *subject) subscribers() {
	if s.sub.Kind == meshtype.KindQueue { // its consumers are those that it listens to
		return
	}
	for _, consumer := range s.sub.Consumers {
		if s.Emptying[consumer] {
			s.add(Condition{State: Rebuilding, Level: Attention, Evidence: "waits for the read model of " + consumer + " to be emptied",
				Remedy: fmt.Sprintf("empty it, then run `jetmesh subs resume %s`", s.sub.Name)})
		}
		for _, p := range s.stuck[consumer] {
			state := Stopped
			if p.Reason == topicwatch.Rebuilding {
				state = Rebuilding
			}
			s.add(Condition{State: state, Level: Attention, Evidence: "has a stuck subscriber, " + consumer + ": " + p.Text, Remedy: p.Advice, Since: p.Since})
		}
	}
}

func (s *subject) filters() {
	d := s.sub.Durable
	if d == nil || len(d.Filters) == 0 {
		return
	}
	for _, consumer := range d.Consumers {
		if !slices.ContainsFunc(d.Filters, func(filter string) bool { return strings.HasSuffix(filter, ".events."+consumer+".>") }) {
			s.add(Condition{
				State: Altered, Level: Attention, Outage: true, Evidence: "gets no events of " + consumer + ", because the filter of its durable was changed",
				Remedy: fmt.Sprintf("delete the durable %s with a NATS tool: its processes create it again at its checkpoint", d.Name),
			})
			return
		}
	}
}

func (s *subject) pause() {
	if until := s.pausedUntil(); !until.IsZero() {
		s.add(Condition{State: Paused, Level: Notice, Evidence: "is paused until " + until.UTC().Format(time.RFC3339),
			Remedy: fmt.Sprintf("to end the pause sooner, run `jetmesh subs resume %s`", s.sub.Name)})
	}
}

// maxDeployGrace keeps repeated restarts from hiding a stall. It outlasts a run of the default Timeout.
const maxDeployGrace = 12 * time.Minute

// stall needs a person only if events queue up. Requests to endpoints time out soon, so their stalls show as failures.
func (s *subject) stall() {
	if s.LongRun(s.sub.Name) != "" {
		return // the Timeout says how long a handler may take
	}
	d, since := s.sub.Durable, s.backlogSince()
	if d == nil || since.IsZero() || IsWebhooks(s.sub) {
		return
	}
	if d.AckedAt.After(since) {
		since = d.AckedAt
	}
	if s.Now.Sub(s.servedSince[s.sub.Name]) < stalledAfter && s.Now.Sub(since) < maxDeployGrace {
		return // after a deploy, long runs are not reported yet
	}
	if still := s.Now.Sub(since); still >= stalledAfter {
		c := Condition{
			State: Stalled, Level: attentionIf(s.waiting+s.heldByRunning()-s.waitingAsPlanned() > s.handlers[s.sub.Name]), Since: since,
			Evidence: "has finished no event for " + minutes(still),
			Remedy:   s.remedyOfCause(slowRemedy + " or their Limit"),
		}
		if missing := s.missingHandlers(); len(missing) > 0 && s.failures.Retrying == 0 { // otherwise retries names them
			c = withMissingHandlers(c, missing, 0, s.Now)
		}
		s.add(c)
	}
}

const slowRemedy = "find what its handlers wait for, such as a lock in their database (pg_blocking_pids), a remote call"

// timeouts keeps a stall from looking like planned retries. Two events may be one slow event and a new one.
func (s *subject) timeouts() {
	d := s.sub.Durable
	if d == nil || !s.failures.TimedOut || s.waiting+s.failures.Held <= 2 || s.ages.oldest.IsZero() || IsWebhooks(s.sub) || s.waitsOnPurpose() {
		return
	}
	since := s.ages.oldest
	if d.AckedAt.After(since) {
		since = d.AckedAt
	}
	if still := s.Now.Sub(since); still >= stalledAfter {
		s.add(Condition{
			State: Stalled, Level: Attention, Since: since, TimedOut: true, Evidence: "runs into its Timeout, and has finished no event for " + minutes(still),
			Remedy: s.remedyOfCause(slowRemedy + " or too short a Timeout"),
		})
	}
}

func (s *subject) exhaustion() {
	if n := s.failures.Exhausted; n > 0 {
		s.add(Condition{State: Failing, Level: Attention, Evidence: "has " + quantity.Of(n, "exhausted event"), Remedy: "fix the cause, then replay or skip the events"})
	}
}

func (s *subject) relay() {
	if s.NoRelay { // the relay needs the person, not each subscription
		s.add(Condition{State: NoRelay, Level: Notice, Evidence: "gets no new events, because no relay is active", Remedy: "see `jetmesh relays`"})
	}
}

func (s *subject) retries() {
	failed := s.failures.Retrying - s.failures.Planned
	missing := s.missingHandlers()
	if slices.ContainsFunc(s.found, func(c Condition) bool { return c.Unhandled }) { // the stall names them
		missing = nil
	}
	if failed <= 0 && len(missing) == 0 {
		return
	}
	c := Condition{State: Retrying, Level: Notice, Evidence: "has " + quantity.Of(failed, "retrying event"), Remedy: "`jetmesh overview` shows the errors"}
	if d := s.sub.Durable; d != nil && d.Ordered {
		c.State = Blocked
		c.Evidence += "; later events of the same aggregate wait"
		c.Remedy = fmt.Sprintf("fix or skip the failing events that `jetmesh subs show %s` lists", s.sub.Name)
	}
	if since := s.failingSince(); !since.IsZero() {
		c.Level = Attention
		c.Since = since
		c.Evidence = fmt.Sprintf("has been failing for %s, and %s", minutes(s.Now.Sub(since)), c.Evidence)
		c.Remedy = "fix the cause that `jetmesh overview` shows; the events are retried until RetryFor ends, and need no replay. " +
			"If the cause is gone, this ends with their next retries"
		if o := s.failures.Overtime; o.Functions > 0 {
			c.Evidence += "; OnExhausted fails for " + quantity.Of(o.Functions, "event")
			c.Remedy = "fix the causes that `jetmesh overview` shows; OnExhausted is retried for RetryFor, and for at least an hour"
		}
		c.Overtime = true
	}
	if len(missing) > 0 {
		if c.State == Blocked && !c.Overtime && !s.failures.OtherErrors {
			failed = 0 // its events wait for their handler in their rows
		}
		c = withMissingHandlers(c, missing, failed, s.Now)
	} else if since := s.failures.UnhandledSince; LacksHandler(since, s.Now) {
		c.Level = Attention
		c.Since = since
		c.Evidence += "; no process has a handler for some"
		c.Remedy = HandlerRemedy
		c.Unhandled = true
	}
	s.add(c)
}

// waitingAsPlanned counts the unacked messages that are retrying.
func (s *subject) waitingAsPlanned() int { return s.failures.Retrying - s.failures.Postponed }

// backlogSince returns since when an event has waited whose wait is not planned, or zero.
func (s *subject) backlogSince() time.Time {
	switch {
	case s.waiting <= s.waitingAsPlanned() || s.waitsOnPurpose():
		return time.Time{}
	case s.waitingAsPlanned() > 0:
		return s.ages.backlog
	}
	return s.ages.oldest
}

// remedyOfCause returns the remedy of the first condition that holds events up, or else own.
func (s *subject) remedyOfCause(own string) string {
	if d := s.sub.Durable; d != nil && d.AtAckLimit && d.Pending > 0 {
		own = fmt.Sprintf("its %d running and retrying events fill NATS's max_ack_pending, so raise that limit; or %s", d.AckPending, own)
	}
	for _, c := range s.found {
		if c.Endpoint != "" || c.Unhandled || slices.Contains([]string{Rebuilding, NoProcess, ProcessFailing, Crashing, Starved, Hung, Stalled}, c.State) {
			return c.Remedy
		}
		if c.State == Blocked {
			return c.Remedy + "; or " + own
		}
	}
	return own
}

// PoolRemedy is the remedy for events that wait for shared connections. A higher Concurrency would only take these from
// other subscribers.
const PoolRemedy = "enlarge the handlers' pool (pool_max_conns), or shorten the calls that hold its connections"

func (s *subject) backlog() {
	since := s.backlogSince()
	waited := s.Now.Sub(since)
	if since.IsZero() || waited < cmp.Or(s.BehindAfter, behindAfter) {
		return
	}
	c := Condition{
		State: Behind, Level: attentionIf(waited >= stuckAfter), Since: since,
		Evidence: fmt.Sprintf("is behind: %s waiting, the oldest for %s", quantity.Of(s.waiting, "event"), minutes(waited)),
		Remedy:   s.BacklogRemedy(s.sub.Durable, "find out why the handler is slow, raise its Concurrency or Limit, or run more processes"),
	}
	if id, isEndpoint := endpoints.IDOf(s.sub.Name); isEndpoint {
		c.Remedy = fmt.Sprintf("`jetmesh webhooks deliveries %s` shows whether requests fail or are slow; if they are slow, raise its concurrency or rate", id)
	}
	if s.WaitsForConnections(s.sub.Name) {
		c.Evidence += "; they wait for connections, held by " + s.poolHolders[s.sub.Name]
		c.Remedy = PoolRemedy
	}
	if run := s.LongRun(s.sub.Name); run != "" {
		c.Evidence += "; " + run
	}
	c.Remedy = s.remedyOfCause(c.Remedy)
	s.add(c)
}

func (s *subject) doubt() {
	unread := slices.Clip(s.Unread)
	if s.ages.unread && !s.waitsOnPurpose() {
		unread = append(unread, "the age of waiting events")
	}
	if len(unread) > 0 {
		s.add(Condition{State: Unknown, Level: Notice, Evidence: "could not be checked for " + strings.Join(unread, " and "),
			Remedy: "look at the servers' load, and see that the user may read these facts"})
	}
}

func minutes(d time.Duration) string {
	switch {
	case d < time.Minute:
		return "less than a minute"
	case d < 2*time.Hour:
		return quantity.Of(int(d.Minutes()), "minute")
	case d < 48*time.Hour:
		return quantity.Of(int(d.Hours()), "hour")
	}
	return quantity.Of(int(d.Hours()/24), "day")
}
