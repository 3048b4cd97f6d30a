package view

import (
	"slices"
	"time"

	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/obs/errorgroup"
	"jetmesh/mesh"
)

// A FailureGroup counts a subscription's records that failed for the same reason, or were skipped after such a failure.
type FailureGroup struct {
	Subscription                               string
	Source                                     string // source id of the events' outbox
	Consumer, EventType, AggregateType, Status string
	ErrorCode                                  string
	Error                                      string // the error with numbers, ids and quoted values replaced by asterisks
	Fingerprint                                string // hash of the fields above, except Subscription, Source and Status
	Total, Retryable                           int
	InOutbox                                   int // among the retryable ones; their messages are acked
	Planned                                    int // among the retryable ones; their handler has postponed them since
	FirstSeenAt, LastSeenAt                    time.Time
	NextRetryAt                                time.Time // earliest scheduled retry; zero if none
	Sample                                     string    // id of the event that failed last in the largest variant
	VariantCount                               int

	variants [errorgroup.MaxVariants]meshtype.FailureVariant // an array keeps groups comparable
}

// Variants returns the group's ten largest subgroups by status code, the largest first.
func (g *FailureGroup) Variants() []meshtype.FailureVariant {
	return g.variants[:min(g.VariantCount, len(g.variants))]
}

// GroupsBeside groups the matching failed and skipped records that the caller's outbox has no row for: those of webhook queues
// and those of other outboxes. own lists that outbox's current and former source ids.
func (v *View) GroupsBeside(f meshtype.RecordFilter, own []string) ([]*FailureGroup, meshtype.Freshness) {
	return v.SearchGroupsBeside(f, ErrorFilter{}, own)
}

// SearchGroupsBeside is [View.GroupsBeside] for the records whose errors match.
func (v *View) SearchGroupsBeside(f meshtype.RecordFilter, by ErrorFilter, own []string) ([]*FailureGroup, meshtype.Freshness) {
	type key struct{ subscription, source, fingerprint, status string }
	v.mu.Lock()
	defer v.mu.Unlock()
	wanted := map[subscriptionOutbox]bool{}
	for from := range v.mirror.Data().origins {
		if queue := v.isQueueLocked(from.subscription); queue && !f.OwnersOnly || !queue && !slices.Contains(own, from.source) {
			wanted[from] = true
		}
	}
	if len(wanted) == 0 { // the usual case, which needs no scan of the records
		return nil, v.freshness()
	}
	groups := map[key]*FailureGroup{}
	var list []*FailureGroup
	variants := map[*FailureGroup]variantTally{}
	causes, matches := map[string]errorSignature{}, v.matcher(by)
	for _, r := range v.mirror.Data().records {
		if r.Status != meshtype.RecordFailed && r.Status != meshtype.RecordSkipped || !wanted[subscriptionOutbox{r.Subscription, r.Source}] || !recordMatches(f, &r.Record) {
			continue
		}
		r.group(causes)
		if !matches(r) {
			continue
		}
		k := key{r.Subscription, r.Source, r.fingerprint, r.Status}
		g := groups[k]
		if g == nil {
			g = &FailureGroup{Subscription: r.Subscription, Source: r.Source, Consumer: r.Consumer, EventType: r.EventType, AggregateType: r.AggregateType, Status: r.Status,
				ErrorCode: r.code(), Error: errorgroup.Pattern(r.text()), Fingerprint: r.fingerprint, FirstSeenAt: r.CreatedAt}
			groups[k] = g
			list = append(list, g)
			variants[g] = variantTally{}
		}
		g.add(&r.Record)
		variants[g].add(r)
	}
	for g, tally := range variants {
		copy(g.variants[:], tally.largest())
		g.VariantCount = len(tally)
		g.Sample = g.variants[0].Sample
	}
	return list, v.freshness()
}

// text returns the error by which a record is grouped. As in a row, that is the reason of a postponed event.
func (r *cachedRecord) text() string {
	if ledger.IsPostponed(&r.Record) {
		return r.WaitReason
	}
	return r.ErrorMessage
}

func (r *cachedRecord) code() string {
	if ledger.IsPostponed(&r.Record) {
		return mesh.CodeError
	}
	return r.ErrorCode
}

// An errorSignature holds the parts of a group's identity that derive from the error message.
type errorSignature struct{ pattern, variant string }

// group sets the record's failure fingerprint and status-code variant. causes caches them by error message, since most
// messages repeat.
func (r *cachedRecord) group(causes map[string]errorSignature) {
	if r.fingerprint != "" {
		return
	}
	c, known := causes[r.text()]
	if !known {
		c = errorSignature{errorgroup.Pattern(r.text()), errorgroup.Variant(r.text())}
		causes[r.text()] = c
	}
	r.fingerprint = errorgroup.Fingerprint(r.Consumer, r.EventType, r.AggregateType, r.code(), c.pattern)
	r.variant = c.variant
}

// Fingerprint returns the fingerprint of a dead letter's failure group. Without a record it uses the letter's own
// error, which is truncated to 256 bytes.
func (v *View) Fingerprint(d *meshtype.DeadLetter) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.failureOf(d).fingerprint
}

// failureOf returns a dead letter's record, or a stand-in made from the letter.
func (v *View) failureOf(d *meshtype.DeadLetter) *cachedRecord {
	r := v.mirror.Data().records[d.Subscription+"."+d.ID]
	if r != nil && (r.Status == meshtype.RecordFailed || r.Status == meshtype.RecordSkipped) {
		r.group(map[string]errorSignature{})
		return r
	}
	r = &cachedRecord{Record: meshtype.Record{Subscription: d.Subscription, Source: d.Source, Consumer: d.Consumer, EventType: d.Type, AggregateType: d.AggregateType, ErrorCode: d.ErrorCode, ErrorMessage: d.ErrorMessage}}
	r.group(map[string]errorSignature{})
	if len(d.ErrorMessage) >= deadletter.MaxErrorBytes {
		r.variant = "" // the truncated error may lack a status code, so assign no variant
	}
	return r
}

func (g *FailureGroup) add(r *meshtype.Record) {
	g.Total++
	if r.Status == meshtype.RecordFailed && !r.Exhausted {
		g.Retryable++
		if r.WaitsInOutbox {
			g.InOutbox++
		}
		if ledger.IsPostponed(r) {
			g.Planned++
		}
		if g.NextRetryAt.IsZero() || r.NextRetryAt.Before(g.NextRetryAt) {
			g.NextRetryAt = r.NextRetryAt
		}
	}
	if r.CreatedAt.Before(g.FirstSeenAt) {
		g.FirstSeenAt = r.CreatedAt
	}
	if r.UpdatedAt.After(g.LastSeenAt) {
		g.LastSeenAt = r.UpdatedAt
	}
}
