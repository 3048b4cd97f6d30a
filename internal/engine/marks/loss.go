package marks

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// ReportRetention is how long doubts, refills and ended repairs are kept.
const ReportRetention = 24 * time.Hour

// TapLag is how long before a loss the lost events of an old release's tap may have been sent. It had no rows.
const TapLag = time.Hour

// Margin is how far a repair widens a lost period at both ends, for the differences between clocks.
const Margin = time.Minute

// A Period is the time whose work a database lacks, by the mesh's clock.
type Period struct {
	Since     time.Time `json:"since"`     // the mark that survived
	Until     time.Time `json:"until"`     // the last mark before the loss; the work went on for seconds at most
	NoticedAt time.Time `json:"noticedAt"` // later work is in the database
}

// Including returns the shortest period that covers p and other, which may be nil. Either may be the earlier one.
func (p Period) Including(other *Period) Period {
	if other == nil {
		return p
	}
	if other.Since.Before(p.Since) {
		p.Since = other.Since
	}
	if other.Until.After(p.Until) {
		p.Until = other.Until
	}
	if other.NoticedAt.After(p.NoticedAt) {
		p.NoticedAt = other.NoticedAt
	}
	return p
}

// Covers reports whether p has all of the other period's work.
func (p Period) Covers(other Period) bool {
	return !p.Since.After(other.Since) && !p.Until.Before(other.Until)
}

// A Loss is the work of one reader that a database lacks, with its repair.
type Loss struct {
	Reader
	Period
	Database    string           `json:"database"`             // its mark's id and its identity
	OwnSources  []string         `json:"ownSources,omitempty"` // the source ids of the database's own outbox
	Counter     int64            `json:"counter,omitempty"`    // the last one before the loss; 0 unless the mark went back
	Parts       map[string]*Part `json:"parts"`                // by source id
	Returned    bool             `json:"returned,omitempty"`
	Unmarked    bool             `json:"unmarked,omitempty"`    // the backup is older than NATS's record, so any outbox may have a part
	Keyless     bool             `json:"keyless,omitempty"`     // its handler wrote events without a key
	FormerNames []string         `json:"formerNames,omitempty"` // the database may have its notes under these names
	Interrupts  bool             `json:"interrupts,omitempty"`  // it came during a repair, whose events may still be on their way
	Waits       bool             `json:"waits,omitempty"`       // a process has stopped the reader until the approval

	ApprovedAt time.Time `json:"approvedAt,omitzero"`
	EndedAt    time.Time `json:"endedAt,omitzero"`
	Accepted   bool      `json:"accepted,omitempty"` // only read: accepting a loss removes it
}

// A Part is one outbox's share of a loss.
type Part struct {
	Proven    bool `json:"proven,omitempty"`    // otherwise only its last seconds are in doubt
	Overtaken bool `json:"overtaken,omitempty"` // newer events were handled before the lost ones
	Refilled  bool `json:"refilled,omitempty"`
	Asked     bool `json:"asked,omitempty"` // its relay is to reopen the rows

	RowsRead int       `json:"rowsRead,omitempty"` // while its relay searches
	Reopened *Reopened `json:"reopened,omitempty"`
}

// Reopened is a relay's report.
type Reopened struct {
	At     time.Time `json:"at"`
	Fence  Fence     `json:"fence,omitzero"` // only for an ordered owner
	Events int       `json:"events"`
	First  int64     `json:"first,omitempty"` // the range of their seqs
	Last   int64     `json:"last,omitempty"`
	Purged bool      `json:"purged,omitempty"` // rows of the period are past their retention

	Waiting   int `json:"waiting,omitempty"`
	Exhausted int `json:"exhausted,omitempty"`
}

// A Fence is the last message that the events stream had when a relay reopened its rows.
type Fence struct {
	Seq uint64    `json:"seq"`
	At  time.Time `json:"at"`
}

// Covers reports whether a message is not beyond the fence. The time tells it from one in a recreated stream.
func (f Fence) Covers(seq uint64, stored time.Time) bool { return seq <= f.Seq && !stored.After(f.At) }

// Missing reports whether effects from this outbox are still missing, or about to be checked.
func (p *Part) Missing() bool {
	if r := p.Reopened; r != nil {
		return r.Waiting+r.Exhausted > 0 || r.Purged && !p.Refilled
	}
	return p.Asked || p.Proven && !p.Refilled
}

// Missing reports whether the loss is neither repaired nor accepted.
func (l *Loss) Missing() bool {
	for _, p := range l.Parts {
		if p.Missing() && !l.Accepted {
			return true
		}
	}
	return false
}

// isOpen reports whether some of the loss, proven or in doubt, has had no repair.
func (l *Loss) isOpen() bool {
	open := len(l.Parts) == 0
	for _, p := range l.Parts {
		open = open || p.isOpen()
	}
	return open && !l.Accepted
}

func (p *Part) isOpen() bool { return p.Missing() || p.Reopened == nil && !p.Refilled }

// Proven reports whether effects are known to have been lost. Otherwise the loss is a doubt.
func (l *Loss) Proven() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(l.Parts)), func(p *Part) bool { return p.Proven })
}

// Alarming reports whether operators are told of the loss. They are not told of a doubt's repair.
func (l *Loss) Alarming() bool { return l.Proven() && l.Returned && l.Missing() }

// Outstanding counts what an approved repair has yet to do: the events that wait, and the relays that have not answered.
func (l *Loss) Outstanding() (n int) {
	for _, p := range l.Parts {
		if p.Reopened != nil {
			n += p.Reopened.Waiting
		} else if p.Asked {
			n++
		}
	}
	return n
}

// RowsRead is the progress of the relays that still search their rows.
func (l *Loss) RowsRead() (n int) {
	for _, p := range l.Parts {
		n += p.RowsRead
	}
	return n
}

// HoldsScheduleOf reports whether an outbox's due events wait for the repair, since a lost effect may cancel them.
func (l *Loss) HoldsScheduleOf(owns func(source string) bool) bool {
	return l.Alarming() && l.Outstanding() > 0 && slices.ContainsFunc(l.OwnSources, owns)
}

// Asked returns the part of an outbox whose relay works on the repair, or nil.
func (l *Loss) Asked(source string) *Part {
	if p := l.Parts[source]; p != nil && p.Asked && l.EndedAt.IsZero() {
		return p
	}
	return nil
}

// AskedOf is like Asked, for an outbox with several source ids. Their parts share their rows. It returns one that has no
// report yet, or else the one that has the counts.
func (l *Loss) AskedOf(sources []string) (part *Part) {
	for _, source := range sources {
		switch p := l.Asked(source); {
		case p == nil:
		case p.Reopened == nil:
			return p
		case part == nil || p.Reopened.Events > 0:
			part = p
		}
	}
	return part
}

// SetReport stores a relay's report in the parts of its outbox, which has these source ids. To save room, it drops a part
// that was in doubt and had no events. One asked part stays, to show that the repair was made.
func (l *Loss) SetReport(sources []string, report Reopened) {
	empty := report.Events == 0 && !report.Purged
	for _, source := range sources {
		p := l.Asked(source)
		if p == nil {
			continue
		}
		delete(l.Parts, source)
		othersAsked := slices.ContainsFunc(slices.Collect(maps.Values(l.Parts)), func(p *Part) bool { return p.Asked })
		if empty && !p.Proven && othersAsked {
			continue
		}
		p.RowsRead = 0
		p.Reopened = new(report)
		l.Parts[source] = p
		report = Reopened{At: report.At, Fence: report.Fence} // count the rows once
	}
}

// A Refill says that a reader was sent its events of a period again, by an operator's refill or a reset.
type Refill struct {
	Reader  string    `json:"reader"`            // its key
	Sources []string  `json:"sources,omitempty"` // none stands for all
	From    time.Time `json:"from,omitzero"`     // it covers the events that were settled after this time
	To      time.Time `json:"to"`
	At      time.Time `json:"at"`
}

func (r *Refill) covers(l *Loss, source string) bool {
	fromSource := len(r.Sources) == 0 || slices.Contains(r.Sources, source)
	return r.Reader == l.Key() && fromSource && r.At.After(l.Until) && !r.From.After(l.Since) && !r.To.Before(l.Until)
}

// Losses is the one document of all losses in a mesh. Refills are kept beside them, because an operator may refill before
// any process has noticed the loss.
type Losses struct {
	List    []*Loss  `json:"losses,omitempty"`
	Refills []Refill `json:"refills,omitempty"`
}

// Find returns the latest loss of a reader, or nil.
func (all *Losses) Find(key string) *Loss {
	if i := slices.IndexFunc(all.List, func(l *Loss) bool { return l.Key() == key }); i >= 0 {
		return all.List[i]
	}
	return nil
}

// Add adds the losses that are new. Each replaces its reader's earlier one, and takes over what that still lacks.
func (all *Losses) Add(found []*Loss) {
	for _, l := range found {
		l = l.clone()
		earlier := all.Find(l.Key())
		if earlier == nil {
			all.List = append(all.List, l)
			continue
		}
		if l.repeats(earlier) {
			continue
		}
		// A loss that has not returned may be that of a copy which nobody uses.
		if earlier.isOpen() && (earlier.Returned || earlier.Database == l.Database) {
			l.include(earlier)
		}
		*earlier = *l
	}
}

// repeats reports whether a loss is only the stored one, found again.
func (l *Loss) repeats(stored *Loss) bool {
	approved := !stored.ApprovedAt.IsZero()
	switch {
	case stored.Database != l.Database:
		return false
	case l.Counter > 0: // another process has noticed it first
		return stored.Counter == l.Counter && stored.Covers(l.Period)
	case l.Proven(): // an operator has given its start, and it ends at the time of asking
		return approved && stored.Counter == 0 && stored.Proven() && stored.Covers(Period{Since: l.Since, Until: l.Since})
	}
	return approved && stored.Covers(l.Period)
}

// Clone returns a copy whose losses and parts can be changed.
func (all *Losses) Clone() Losses {
	c := Losses{Refills: slices.Clone(all.Refills)}
	for _, l := range all.List {
		c.List = append(c.List, l.clone())
	}
	return c
}

func (l *Loss) clone() *Loss {
	c := *l
	c.Parts = map[string]*Part{}
	for source, p := range l.Parts {
		c.Parts[source] = new(*p)
	}
	return &c
}

func (l *Loss) include(earlier *Loss) {
	l.Period = l.Including(&earlier.Period)
	if l.Counter == 0 && !l.Proven() {
		l.Counter = earlier.Counter
	}
	l.Unmarked = l.Unmarked || earlier.Unmarked
	l.Keyless = l.Keyless || earlier.Keyless
	l.Returned = l.Returned || earlier.Returned
	l.Waits = earlier.Waits && earlier.Database == l.Database
	l.Interrupts = earlier.Interrupts || !earlier.ApprovedAt.IsZero()
	l.FormerNames = slices.Concat(l.FormerNames, earlier.FormerNames)
	for source, p := range earlier.Parts {
		if p.isOpen() {
			own := cmp.Or(l.Parts[source], &Part{})
			l.Parts[source] = &Part{Proven: p.Proven || own.Proven, Overtaken: p.Overtaken || own.Overtaken}
		}
	}
}

// Follow gives the losses of a database to the copy that has taken its place.
func (all *Losses) Follow(from, to string) {
	for _, l := range all.List {
		if l.Database == from {
			l.Database = to
		}
	}
}

// noteWork notes that readers run on a database, and whether their work has come before that of the repair.
func (all *Losses) noteWork(database string, work []Work) {
	for _, w := range work {
		l := all.Find(w.Key())
		if l == nil || l.Database != database {
			continue
		}
		l.Returned = true
		for source, first := range w.First {
			p := l.Parts[source]
			if p == nil || !p.Proven || !w.hasEffectAfter(source, l.Until) {
				continue
			}
			if p.Reopened == nil && p.Missing() || p.Reopened != nil && first <= p.Reopened.Fence.Seq {
				p.Overtaken = true
			}
		}
	}
}

// Settle applies the refills, ends the losses that lack nothing, and drops what is past its retention.
func (all *Losses) Settle(now time.Time) {
	for _, l := range all.List {
		for source, p := range l.Parts {
			p.Refilled = p.Refilled || slices.ContainsFunc(all.Refills, func(r Refill) bool { return r.covers(l, source) })
		}
	}
	unapproved := all.unapproved()
	for _, l := range all.List {
		l.Waits = l.Waits && l.ApprovedAt.IsZero() && unapproved[l.Database] > 0
		if l.Missing() || l.Waits {
			l.EndedAt = time.Time{}
		} else if l.EndedAt.IsZero() {
			l.EndedAt = now
		}
	}
	all.List = slices.DeleteFunc(all.List, func(l *Loss) bool {
		ended := !l.EndedAt.IsZero() && now.Sub(l.EndedAt) > ReportRetention
		return ended || !l.Returned && now.Sub(l.NoticedAt) > readerRetention
	})
	all.Refills = slices.DeleteFunc(all.Refills, func(r Refill) bool { return now.Sub(r.At) > ReportRetention })
}
