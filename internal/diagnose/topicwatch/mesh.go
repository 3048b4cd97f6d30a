package topicwatch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
)

const (
	abandonedAfter = 7 * 24 * time.Hour
	purgeSlack     = time.Hour // allowance for a subscriber that briefly keeps the oldest events from the purge

	resetPatience       = time.Minute // how long emptying a read model may take before operators are told
	failedResetShownFor = time.Hour
)

// A Mesh is what NATS knows about the topics of all outboxes.
type Mesh struct {
	Subscribers []subscribers.Subscriber
	Reports     []subscribers.Report
	unreadable  *subscribers.UnreadableError // nil if no registration is corrupt
	idle        map[string]subscribers.Idle
	taps        taps.All             // nil while nothing is published
	rebuilds    map[string]time.Time // by consumer: the end of the pause that its latest rebuild has set
}

// ReadMesh reads the subscribers and the outboxes' reports.
func ReadMesh(ctx context.Context, m *mesh.Mesh) (*Mesh, error) {
	store := subscribers.Open(m.JetStream(), m.Names)
	all, err := store.All(ctx)
	unreadable, err := subscribers.SplitUnreadable(err)
	if err != nil {
		return nil, err
	}
	known := &Mesh{Subscribers: all, unreadable: unreadable, rebuilds: map[string]time.Time{}}
	if known.Reports, err = store.NamedReports(ctx); err == nil && len(all) > 0 {
		known.idle, err = store.Idle(ctx)
	}
	bucket := kv.Open(m.JetStream(), m.Names.FloorsBucket())
	if err == nil && len(known.keptTypes()) > 0 {
		known.taps, err = taps.Load(ctx, bucket)
	}
	if err != nil {
		return nil, err
	}
	for _, s := range all {
		if s.Run == 0 {
			continue
		}
		var note struct{ PausedUntil time.Time } // stored by topics.Operator.Rebuild
		if _, _, err := bucket.Load(ctx, floors.Rebuild.Key(s.Consumer), &note); err != nil {
			return nil, err
		}
		known.rebuilds[s.Consumer] = note.PausedUntil
	}
	return known, nil
}

// Unheard returns the sorted types that have events in a log, and no subscriber.
func (m *Mesh) Unheard() []string {
	types := map[string]bool{}
	for _, r := range m.Reports {
		for eventType, t := range r.Types {
			if t.Kept > 0 {
				types[eventType] = true
			}
		}
	}
	for _, s := range m.Subscribers {
		for _, eventType := range s.Active() {
			delete(types, eventType)
		}
	}
	return slices.Sorted(maps.Keys(types))
}

// NotCopiedFor returns the sorted types that are published or have a subscriber, and to which none of the consumers
// subscribes.
func (m *Mesh) NotCopiedFor(consumers []string) []string {
	types := m.Unheard()
	var copied []string
	for _, s := range m.Subscribers {
		types = append(types, s.Active()...)
		if slices.Contains(consumers, s.Consumer) {
			copied = append(copied, s.Active()...)
		}
	}
	slices.Sort(types)
	return slices.DeleteFunc(slices.Compact(types), func(t string) bool { return slices.Contains(copied, t) })
}

// AwaitingEmptying returns those of the consumers whose rebuilds wait for a resume. m may be nil.
func (m *Mesh) AwaitingEmptying(consumers []string) (waiting []string) {
	if m == nil {
		return nil
	}
	for _, consumer := range consumers {
		i, found := slices.BinarySearchFunc(m.Subscribers, consumer, func(s subscribers.Subscriber, name string) int { return strings.Compare(s.Consumer, name) })
		if found && m.Subscribers[i].AwaitsEmptying() {
			waiting = append(waiting, consumer)
		}
	}
	return waiting
}

// Problems returns the problems of all subscribers, sorted by consumer.
func (m *Mesh) Problems(durables []meshtype.Durable, processes []roster.Process, now time.Time) (problems []Problem) {
	owners := map[string]meshtype.Durable{}
	for _, d := range durables {
		for _, consumer := range d.Consumers {
			owners[consumer] = d
		}
	}
	running := map[string][]roster.SubscriptionInfo{}
	for _, p := range processes {
		for _, s := range p.Subscriptions {
			running[s.Name] = append(running[s.Name], s)
		}
	}
	for _, registered := range m.Subscribers {
		s := subscriber{Subscriber: registered, mesh: m, now: now, owner: owners[registered.Consumer]}
		s.running = running[s.owner.Subscription]
		checks := []func() Problem{s.corrupt, s.unsubscribed, s.leftRetention}
		if len(s.Active()) > 0 {
			checks = append(checks, s.stopped, s.abandoned, s.holdsLog, s.declaresLess, s.lateHistory)
		}
		if len(s.Active()) > 0 || s.AwaitsEmptying() { // the pause outlasts the last type
			checks = append(checks, s.rebuilding)
		}
		for _, check := range checks {
			if p := check(); p.Reason != "" {
				p.Consumer = s.Consumer
				problems = append(problems, p)
			}
		}
	}
	return problems
}

// A subscriber is a registration with all that is known about it. Its checks return the zero Problem if all is well.
type subscriber struct {
	subscribers.Subscriber
	mesh    *Mesh
	now     time.Time
	owner   meshtype.Durable          // the durable of the consumer's owner; zero if there is none
	running []roster.SubscriptionInfo // the owning subscription, as each running process reports it
}

func (s subscriber) lag() (events int64) {
	for _, r := range s.mesh.Reports {
		for _, n := range r.Consumers[s.Consumer].Lag {
			events += n
		}
	}
	return events
}

// outboxes returns the names of the outboxes whose progress matches.
func (s subscriber) outboxes(match func(subscribers.Progress) bool) (names []string) {
	for _, r := range s.mesh.Reports {
		if match(r.Consumers[s.Consumer]) {
			names = append(names, r.Name)
		}
	}
	return names
}

func (s subscriber) corrupt() Problem {
	unreadable := s.mesh.unreadable
	if !unreadable.Has(s.Consumer) {
		return Problem{}
	}
	return Problem{
		Reason: Corrupt, Stuck: true, Events: s.lag(), Advice: unreadable.Remedy(s.Consumer),
		Text: fmt.Sprintf("its registration in NATS is corrupt (%.200s), so its processes cannot start and no log is purged", unreadable.Causes[s.Consumer]),
	}
}

func (s subscriber) stopped() Problem {
	stoppedIn := func(why string) string {
		return joinFirstFew(s.outboxes(func(p subscribers.Progress) bool { return p.Stopped == why }))
	}
	p := Problem{Events: s.lag()}
	behind := "; " + quantity.Of(p.Events, "published event") + " not copied"
	if names := stoppedIn(subscribers.StoppedExhausted); names != "" {
		p.Reason = Exhausted
		p.Stuck = true
		p.Text = "copying has stopped in " + names + ": too many copies have failed or are postponed, or wait behind such a copy" + behind
		p.Advice = "fix the handler, then replay or skip the events of `jetmesh events ls --status failing --subscriber " + s.Consumer + "`"
	} else if names := stoppedIn(subscribers.StoppedFailing); names != "" {
		p.Reason = Failing
		p.Stuck = true
		p.Text = "copying fails in " + names + behind
		p.Advice = "see the relay's log; an open transaction may have written the copy's key"
	} else if names := stoppedIn(subscribers.StoppedUnsettled); names != "" {
		p.Reason = Behind
		p.Text = "copying waits in " + names + " until it has handled its earlier copies" + behind
		p.Advice = "see that the subscriber runs and is not paused; if its handler is slow, raise its Concurrency"
		if s.Consumer == subscribers.WebhookConsumer {
			p.Advice = "see that `jetmesh serve` runs with the role webhook"
		}
	}
	return p
}

func (s subscriber) unsubscribeCommand(eventType string) string {
	return fmt.Sprintf("`jetmesh topics unsubscribe %s %s`", s.Consumer, eventType)
}

func (s subscriber) abandoned() Problem {
	idle, known := s.mesh.idle[s.Consumer]
	if !known || s.now.Sub(idle.Since) < abandonedAfter || len(s.running) > 0 || s.owner.Waiting > 0 {
		return Problem{}
	}
	days := int64(s.now.Sub(idle.Since) / (24 * time.Hour))
	return Problem{
		Reason: Abandoned, Since: idle.Since, Events: s.lag(),
		Text:   fmt.Sprintf("no process has run it for %s; it subscribes to %s", quantity.Of(days, "day"), joinFirstFew(s.Active())),
		Advice: "start its service; if that is gone, run " + s.unsubscribeCommand(s.Active()[0]) + ", and the same for each type",
	}
}

func (s subscriber) holdsLog() (p Problem) {
	var types []string
	for _, r := range s.mesh.Reports {
		for eventType, lag := range r.Consumers[s.Consumer].Lag {
			t := r.Types[eventType]
			if t.Retention == 0 || t.Kept == 0 || lag < t.Kept || s.now.Sub(t.Oldest) < t.Retention+purgeSlack {
				continue
			}
			types = append(types, eventType)
			p.Events += lag
			if p.Since.IsZero() || t.Oldest.Before(p.Since) {
				p.Since = t.Oldest
			}
		}
	}
	slices.Sort(types)
	if len(types) > 0 {
		p.Reason = HoldsLog
		p.Text = fmt.Sprintf("it holds the log of %s past its retention: %s not copied, the oldest from %s",
			joinFirstFew(slices.Compact(types)), quantity.Of(p.Events, "event"), p.Since.UTC().Format(time.DateOnly))
		p.Advice = "let it catch up, or give up those events with " + s.unsubscribeCommand(types[0])
	}
	return p
}

func (s subscriber) unsubscribed() Problem {
	var types []string
	for eventType, t := range s.Topics {
		handles := func(info roster.SubscriptionInfo) bool {
			if info.Routes == nil { // without routes, only the types are known
				return slices.Contains(info.Types, eventType)
			}
			return slices.Contains(info.Routes[s.Consumer], eventType)
		}
		if t.Removed && slices.ContainsFunc(s.running, handles) {
			types = append(types, eventType)
		}
	}
	slices.Sort(types)
	if len(types) == 0 {
		return Problem{}
	}
	return Problem{
		Reason: Unsubscribed, Since: s.Topics[types[0]].ChangedAt,
		Text:   fmt.Sprintf("a handler runs for %s, but an operator has unsubscribed: it gets only written events", joinFirstFew(types)),
		Advice: fmt.Sprintf("remove the handler, or run `jetmesh topics subscribe %s %s --from TIME`", s.Consumer, types[0]),
	}
}

func (s subscriber) lateHistory() Problem {
	for _, eventType := range s.Active() {
		until := subscribers.WithheldUntil(s.mesh.Reports, s.Consumer, eventType)
		if until.IsZero() {
			continue
		}
		subscribe := "`jetmesh topics subscribe " + s.Consumer + " " + eventType
		return Problem{
			Reason: LateHistory, Stuck: true,
			Text: "the history of " + eventType + " is withheld, because it would follow newer events of the same aggregates",
			Advice: "to deliver all types again in order, run " + subscribers.RebuildCommand(s.Consumer) + "; to do without the history, " +
				subscribe + " --from now`; if its handlers are right in any order, " + subscribe + " --from oldest --any-order`",
		}
	}
	return Problem{}
}

func (s subscriber) rebuilding() Problem {
	behind := s.outboxes(func(p subscribers.Progress) bool { return p.Run < s.Run })
	asked := s.Reset.AskedAt()
	unmet := s.Reset.ID != "" && s.Reset.Run == 0 && !s.Reset.IsCancelled() && s.Run <= s.Reset.After
	overdue := s.now.Sub(asked) > resetPatience
	orCancel := "; to call it off, run `jetmesh topics rebuild " + s.Consumer + " --cancel`"
	switch {
	case s.Reset.IsOpen(s.now) && s.Reset.Error == "" && overdue:
		return Problem{
			Reason: Rebuilding, Stuck: true, Since: asked, Text: "its reset has waited for over a minute: a handler or OnReset has not returned, or no process runs it",
			Advice: "look for a slow handler or OnReset; the reset is given up at " + s.Reset.Until.UTC().Format(time.RFC3339) + orCancel,
		}
	case s.Reset.IsOpen(s.now) && s.Reset.Error != "" && (overdue || !s.Reset.Blocked):
		return Problem{
			Reason: Rebuilding, Stuck: true, Since: asked, Text: "its processes fail to empty the read model: " + s.Reset.Error,
			Advice: "fix the cause; they try until " + s.Reset.Until.UTC().Format(time.RFC3339) + ", and nothing is changed meanwhile" + orCancel,
		}
	case unmet && s.now.After(s.Reset.Until) && s.now.Sub(s.Reset.Until) < failedResetShownFor:
		return Problem{
			Reason: Rebuilding, Stuck: true, Since: asked, Text: "its reset was given up, and nothing was changed: " + cmp.Or(s.Reset.Error, "no process emptied the read model"),
			Advice: fmt.Sprintf("fix the cause, then run `jetmesh topics rebuild %s --from %s --reset` again", s.Consumer, s.Reset.From),
		}
	case s.Marks.Lost > 0 && s.Marks.Lost == s.Marks.Emptied:
		return Problem{
			Reason: Rebuilding, Stuck: true, Text: fmt.Sprintf("its database has lost rebuild %d, as in a failover or a restore, so its events wait", s.Marks.Lost),
			Advice: fmt.Sprintf("run `jetmesh topics rebuild %s --from oldest --reset` again", s.Consumer),
		}
	case len(behind) > 0 && s.Marks.Emptied == s.Run:
		return Problem{
			Reason: Rebuilding, Text: fmt.Sprintf("rebuild %d waits for the history of %s", s.Run, joinFirstFew(behind)),
			Advice: "run a relay there; if the outbox is gone for good, run `jetmesh outbox forget`",
		}
	case len(behind) > 0:
		return Problem{
			Reason: Rebuilding, Text: fmt.Sprintf("rebuild %d waits for %s to end the earlier run", s.Run, joinFirstFew(behind)),
			Advice: "run a relay there, then repeat `jetmesh topics rebuild`; keep the subscriber paused until it ends",
		}
	case s.AwaitsEmptying(), s.owner.Paused && s.owner.PausedUntil.Equal(s.mesh.rebuilds[s.Consumer]): // a stored rebuild may have its pause and no mark
		return Problem{
			Reason: Rebuilding, Events: s.lag(), Text: fmt.Sprintf("rebuild %d is ready in every outbox, and waits for a resume", s.Run),
			Advice: fmt.Sprintf("empty its read model, then run `jetmesh subs resume %s`", cmp.Or(s.owner.Subscription, s.Consumer)),
		}
	}
	return Problem{}
}
