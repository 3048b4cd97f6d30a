package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine/marks"
)

// A Report is the state of a database's losses. Those that have ended stay in it for a day.
type Report struct {
	Subscribers []Subscriber
	Warnings    []string  // what an operator should know before approving
	Refusal     error     // why the repair cannot be approved; usually nil
	WentBackTo  time.Time // zero unless the database is known to have been restored
	Alarms      bool      // its outbox or a change of server may have an alarm, which [Accept] ends
	HasMark     bool      // NATS has a copy of the database's mark, so that a loss would be noticed
}

// A Subscriber is one consumer's loss. Its JSON is that of `jetmesh recover`.
type Subscriber struct {
	Subscription string    `json:"subscription"`
	Consumer     string    `json:"consumer"`
	State        string    `json:"state"`
	Since        time.Time `json:"since"`
	Until        time.Time `json:"until"`
	Outboxes     []string  `json:"outboxes"`
	AwaitsRelays []string  `json:"awaitsRelays,omitempty"` // the outboxes that have not reopened their rows yet
	RowsRead     int       `json:"rowsRead,omitempty"`     // by their relays so far

	// The counts include the events whose effect has survived, which the inbox drops.
	SentAgain int `json:"sentAgain"`
	Handled   int `json:"handled"`
	Waiting   int `json:"waiting"`
	Exhausted int `json:"exhausted"`

	Waits       bool     `json:"waits,omitempty"` // its processes handle no event until the approval
	OutOfOrder  bool     `json:"outOfOrder,omitempty"`
	NotRepaired []string `json:"notRepaired,omitempty"` // a sentence for each, with its remedy

	Ordered      bool     `json:"-"`
	Pulled       bool     `json:"-"` // a process asks for its events
	AbsentRelays []string `json:"-"` // those of AwaitsRelays that do not run
}

// The states of a subscriber.
const (
	Lost       = "lost"       // the repair needs approval
	InDoubt    = "in-doubt"   // the same, but nothing is known to be lost
	Repairing  = "repairing"  // a relay or the subscription has yet to do its part
	Incomplete = "incomplete" // see NotRepaired
	Repaired   = "repaired"
)

func (r Report) any(is func(Subscriber) bool) bool { return slices.ContainsFunc(r.Subscribers, is) }

// Needed reports whether [Start] has something to approve.
func (r Report) Needed() bool {
	return r.any(func(s Subscriber) bool { return s.State == Lost || s.State == InDoubt })
}

// Repairing reports whether an approved repair is under way.
func (r Report) Repairing() bool {
	return r.any(func(s Subscriber) bool { return s.State == Repairing })
}

// Reopened reports whether every relay that was asked has reopened its rows.
func (r Report) Reopened() bool {
	return !r.Needed() && !r.any(func(s Subscriber) bool { return len(s.AwaitsRelays) > 0 })
}

// Complete reports whether all lost effects are back, once and in order.
func (r Report) Complete() bool {
	return !r.any(func(s Subscriber) bool { return s.State != Repaired })
}

// OutOfOrder reports whether an ordered subscription has handled newer events before its lost ones.
func (r Report) OutOfOrder(subscription string) bool {
	return r.any(func(s Subscriber) bool { return s.Subscription == subscription && s.OutOfOrder })
}

// Against returns the report, compared with the one that an operator has approved. A repair that covers less than was
// planned is incomplete.
func (r Report) Against(plan Report) Report {
	r.Subscribers = slices.Clone(r.Subscribers)
	for _, planned := range plan.Subscribers {
		i := slices.IndexFunc(r.Subscribers, func(s Subscriber) bool {
			return s.Subscription == planned.Subscription && s.Consumer == planned.Consumer
		})
		if i < 0 && (planned.State == Lost || planned.State == Repairing) {
			r.Subscribers = append(r.Subscribers, Subscriber{
				Subscription: planned.Subscription, Consumer: planned.Consumer, State: Incomplete, Since: planned.Since, Until: planned.Until, Outboxes: planned.Outboxes,
				NotRepaired: []string{"Its repair is no longer recorded. Unless somebody has accepted the loss, run `jetmesh recover --since " + stamp(planned.Since) + "`."},
			})
		}
		if i < 0 {
			continue
		}
		s := &r.Subscribers[i]
		covered := marks.Period{Since: s.Since.Add(-marks.Margin), Until: s.Until.Add(marks.Margin)}
		if covered.Covers(marks.Period{Since: planned.Since, Until: planned.Until}) {
			continue
		}
		s.NotRepaired = append(slices.Clone(s.NotRepaired), fmt.Sprintf("The relays cover only %s to %s, which is less than was planned. Run `jetmesh recover --since %s`.",
			stamp(s.Since), stamp(s.Until), stamp(planned.Since)))
		if s.State == Repaired {
			s.State = Incomplete
		}
	}
	return r
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func (s *survey) report(all *marks.Losses) Report {
	r := Report{HasMark: s.mark.HasCopy, Alarms: s.unreviewed || s.mark.Doubt != nil, Warnings: s.warnings}
	if own := s.rewinds[s.source()]; own.isReported(s.op.Mesh.Now()) {
		r.WentBackTo = own.Since
	}
	for _, l := range s.own(all) {
		if (l.Counter > 0 || l.Proven()) && (r.WentBackTo.IsZero() || l.Since.Before(r.WentBackTo)) {
			r.WentBackTo = l.Since
		}
		if row, matters := s.describe(l); matters {
			r.Subscribers = append(r.Subscribers, row)
		}
	}
	slices.SortFunc(r.Subscribers, func(a, b Subscriber) int {
		return cmp.Or(cmp.Compare(a.Subscription, b.Subscription), cmp.Compare(a.Consumer, b.Consumer))
	})
	return r
}

// describe reports false for a doubt about which nothing can be done.
func (s *survey) describe(l *marks.Loss) (row Subscriber, matters bool) {
	row = Subscriber{Subscription: l.Subscription, Consumer: l.Consumer, Since: l.Since, Until: l.Until, RowsRead: l.RowsRead(), Ordered: s.isOrdered(l), Waits: l.Waits}
	sub, toAsk := s.subscriptionOf(&l.Reader), s.toAsk(l)
	row.Pulled = sub != nil && sub.Durable != nil && sub.Durable.Waiting > 0 && !sub.Durable.Paused
	proven := false
	for _, source := range slices.Sorted(maps.Keys(l.Parts)) {
		p := l.Parts[source]
		if !p.Proven && !p.Asked && !slices.Contains(toAsk, source) {
			continue
		}
		proven = proven || p.Proven && !p.Refilled
		row.OutOfOrder = row.OutOfOrder || row.Ordered && p.Overtaken
		name := cmp.Or(s.outboxes[source].name, source)
		row.Outboxes = append(row.Outboxes, name)
		row.count(p, name)
		if p.Asked && p.Reopened == nil && !s.outboxes[source].active {
			row.AbsentRelays = append(row.AbsentRelays, name)
		}
		if s.wentBackToo(l, source) {
			row.NotRepaired = append(row.NotRepaired, fmt.Sprintf("Outbox %s was restored too, to about %s, and cannot send its vanished events again. "+
				"Their effects may be missing here: `jetmesh recover` on that database lists them.", name, stamp(s.rewinds[source].Since)))
		}
		if problem := s.problemOf(l, source, name); problem != "" && !slices.Contains(row.NotRepaired, problem) {
			row.NotRepaired = append(row.NotRepaired, problem)
		}
	}
	row.addConsequences(l)
	if former, moved := s.formerRun(l); moved && (len(toAsk) > 0 || row.SentAgain+len(row.AwaitsRelays) > 0) {
		row.NotRepaired = append(row.NotRepaired, fmt.Sprintf("Until %s, %s handled its events in another database. A repair applies those here a second time. "+
			"To avoid that, first run `jetmesh subs resend` from the time of the move, and give --accept instead of approving.", stamp(former.SeenAt), former.Subscription))
	}
	switch {
	case len(toAsk) > 0 && proven:
		row.State = Lost
	case len(toAsk) > 0:
		row.State = InDoubt
	case len(row.AwaitsRelays) > 0 || row.Waiting > 0:
		row.State = Repairing
	case len(row.NotRepaired) > 0:
		row.State = Incomplete
	default:
		row.State = Repaired
	}
	return row, len(row.Outboxes) > 0
}

func (s *survey) isOrdered(l *marks.Loss) bool {
	sub := s.subscriptionOf(&l.Reader)
	return sub != nil && sub.Durable != nil && sub.Durable.Ordered
}

// formerRun finds the subscription from which a consumer was moved here since the backup. The restore has lost the notes
// that the move had copied.
func (s *survey) formerRun(l *marks.Loss) (former marks.Run, moved bool) {
	since := l.Since
	if sub := s.subscriptionOf(&l.Reader); sub != nil && sub.Durable != nil && sub.Durable.Created.After(since) {
		since = since.Add(-marks.Margin) // the move came after the backup, so the events of the margin have no notes either
	}
	for _, run := range s.runs {
		if !run.Here && run.Key() == l.Key() && run.Subscription != l.Subscription && run.SeenAt.After(since) {
			return run, true
		}
	}
	return marks.Run{}, false
}

func (row *Subscriber) count(p *marks.Part, outbox string) {
	r := p.Reopened
	if r == nil {
		if p.Asked {
			row.AwaitsRelays = append(row.AwaitsRelays, outbox)
		}
		return
	}
	row.SentAgain += r.Events
	row.Handled += r.Events - r.Waiting - r.Exhausted
	row.Waiting += r.Waiting
	row.Exhausted += r.Exhausted
}

// problemOf says why the events of one outbox do not come back, or returns "".
func (s *survey) problemOf(l *marks.Loss, source, name string) string {
	p := l.Parts[source]
	_, known := s.outboxes[source]
	switch {
	case !p.Missing():
		return ""
	case p.Reopened != nil && p.Reopened.Purged:
		return fmt.Sprintf("Outbox %s keeps its rows for less than the lost period, so the effects of its purged events are still missing. "+
			"Reset a read model; otherwise restore a later backup, or accept the loss.", name)
	case p.Reopened != nil:
		return ""
	case s.subscriptionOf(&l.Reader) == nil:
		return fmt.Sprintf("It was renamed or removed, or no longer takes %s. Nothing is sent again, because the inbox would not recognise the repeats.", l.Consumer)
	case !known:
		return fmt.Sprintf("Outbox %s has left the mesh, so the effects of its events are still missing.", name)
	case l.Tap:
		return fmt.Sprintf("It is a tap: with the database of outbox %s, run `jetmesh subs resend %s --subscriber %s --from %s`.",
			name, l.Subscription, l.Consumer, stamp(l.Since.Add(-marks.TapLag-marks.Margin)))
	}
	return ""
}

// addConsequences names what is wrong even after the events are back.
func (row *Subscriber) addConsequences(l *marks.Loss) {
	if row.Exhausted > 0 {
		row.NotRepaired = append(row.NotRepaired, fmt.Sprintf("%d of its events were exhausted this time. Replay or skip them: `jetmesh events ls --subscriber %s --status exhausted`.", row.Exhausted, l.Consumer))
	}
	if row.OutOfOrder {
		what := "The order is lost: it has handled newer events before the lost ones."
		if l.Counter == 0 { // only the operator's word says that something was lost
			what = "The order may be lost: it has handled events since the restore."
		}
		row.NotRepaired = append(row.NotRepaired, what+" Reset a read model; otherwise check the aggregates of that period.")
	}
	if l.Keyless {
		row.NotRepaired = append(row.NotRepaired, "Its handler writes events without an idempotency key, and writes them again for each lost event. "+
			"Subscribers in other databases apply those twice.")
	}
}
