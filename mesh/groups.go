package mesh

import (
	"slices"
	"time"

	"jetmesh/internal/errorgroup"
)

// A FailureGroup is how many records a subscription has that failed for the same reason, or were skipped after it.
type FailureGroup struct {
	Subscription                               string
	Source                                     string // of the outbox that the events belong to
	Consumer, EventType, AggregateType, Status string
	ErrorCode                                  string
	Error                                      string // numbers, ids and quoted values are an asterisk
	Fingerprint                                string // of all above but Subscription, Source and Status
	Total, Retryable                           int
	FirstSeenAt, LastSeenAt                    time.Time
	NextRetryAt                                time.Time // the first one planned; zero: none
	Sample                                     string    // id of the event that failed last
}

// GroupsBeside groups the failed and skipped records that match and that no row of an outbox tells of: those of taps, and of events of other
// outboxes. own are the present and the former source ids of that outbox.
func (v *View) GroupsBeside(f RecordFilter, own []string) ([]*FailureGroup, Freshness) {
	type key struct{ subscription, source, fingerprint, status string }
	v.mu.Lock()
	defer v.mu.Unlock()
	tells := map[origin]bool{}
	for from := range v.origins {
		if tap := v.isTapLocked(from.subscription); tap && !f.OwnersOnly || !tap && !slices.Contains(own, from.source) {
			tells[from] = true
		}
	}
	if len(tells) == 0 { // the usual case, which needs no scan of the records
		return nil, v.freshness()
	}
	groups := map[key]*FailureGroup{}
	var list []*FailureGroup
	patterns := map[string]string{} // of messages: most are the same
	for _, r := range v.records {
		if r.Status != RecordFailed && r.Status != RecordSkipped || !tells[origin{r.Subscription, r.Source}] || !f.matches(&r.Record) {
			continue
		}
		r.group(patterns)
		k := key{r.Subscription, r.Source, r.fingerprint, r.Status}
		g := groups[k]
		if g == nil {
			g = &FailureGroup{Subscription: r.Subscription, Source: r.Source, Consumer: r.Consumer, EventType: r.EventType, AggregateType: r.AggregateType, Status: r.Status,
				ErrorCode: r.ErrorCode, Error: errorgroup.Pattern(r.ErrorMessage), Fingerprint: r.fingerprint, FirstSeenAt: r.CreatedAt}
			groups[k], list = g, append(list, g)
		}
		g.add(&r.Record)
	}
	return list, v.freshness()
}

// group sets the fingerprint. patterns are those of messages that were seen already.
func (r *viewed) group(patterns map[string]string) {
	if r.fingerprint != "" {
		return
	}
	pattern, known := patterns[r.ErrorMessage]
	if !known {
		pattern = errorgroup.Pattern(r.ErrorMessage)
		patterns[r.ErrorMessage] = pattern
	}
	r.fingerprint = errorgroup.Fingerprint(r.Consumer, r.EventType, r.AggregateType, r.ErrorCode, pattern)
}

// Fingerprint names the failure group that a dead letter's event is in at its subscription. Without a record the letter itself tells, of whose
// error 256 bytes are kept.
func (v *View) Fingerprint(d *DeadLetter) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	if r := v.records[d.Subscription+"."+d.ID]; r != nil && (r.Status == RecordFailed || r.Status == RecordSkipped) {
		r.group(map[string]string{})
		return r.fingerprint
	}
	return errorgroup.Fingerprint(d.Consumer, d.Type, d.AggregateType, d.ErrorCode, errorgroup.Pattern(d.ErrorMessage))
}

func (g *FailureGroup) add(r *Record) {
	g.Total++
	if r.Status == RecordFailed && !r.Exhausted {
		g.Retryable++
		if g.NextRetryAt.IsZero() || r.NextRetryAt.Before(g.NextRetryAt) {
			g.NextRetryAt = r.NextRetryAt
		}
	}
	if r.CreatedAt.Before(g.FirstSeenAt) {
		g.FirstSeenAt = r.CreatedAt
	}
	if !r.UpdatedAt.Before(g.LastSeenAt) {
		g.LastSeenAt, g.Sample = r.UpdatedAt, r.EventID
	}
}
