package view

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/obs/errorgroup"
)

// An ErrorFilter selects failures by their last error and their outbox. Fields that are set must all match; of a list, one value must.
type ErrorFilter struct {
	Fingerprints []string // values of [FailureGroup].Fingerprint
	Variants     []string // keys of [meshtype.FailureVariant]
	Text         string   // case-insensitive substring of the error message
	Source       string   // source id of the outbox that has the event
	// OwnersOf, unless it is nil, admits only the failures of these consumers, at subscriptions that are known to be owners.
	OwnersOf []string
	// Unsearched is a consumer whose errors the caller may not read: Text matches none of its failures.
	Unsearched string
	// Hidden marks the part of an error that the caller may not read: Text must be found before it matches. It is applied
	// to lower-case text.
	Hidden *regexp.Regexp
	// HiddenIn returns a further such pattern for the failures of one outbox, or nil. It must not block.
	HiddenIn func(source string) *regexp.Regexp
}

func (f ErrorFilter) empty() bool {
	return len(f.Fingerprints)+len(f.Variants) == 0 && f.Text == "" && f.Source == "" && f.OwnersOf == nil
}

// matcher returns the filter as a test of grouped records. The test needs the view's lock.
func (v *View) matcher(f ErrorFilter) func(*cachedRecord) bool {
	contains := errorgroup.SearchBefore(f.Text, f.Hidden)
	visible := func(r *cachedRecord) bool {
		return f.HiddenIn == nil || errorgroup.SearchBefore(f.Text, f.HiddenIn(r.Source))(r.text())
	}
	owned := func(r *cachedRecord) bool {
		return v.isOwner[r.Subscription] && slices.Contains(f.OwnersOf, r.Consumer)
	}
	return func(r *cachedRecord) bool {
		return (f.OwnersOf == nil || owned(r)) && (f.Source == "" || f.Source == r.Source) &&
			(len(f.Fingerprints) == 0 || slices.Contains(f.Fingerprints, r.fingerprint)) &&
			(len(f.Variants) == 0 || slices.Contains(f.Variants, r.variant)) &&
			(f.Text == "" || (f.Unsearched == "" || !taps.IsSourceOrOn(r.Consumer, f.Unsearched)) && contains(r.text()) && visible(r))
	}
}

// Matches reports whether a dead letter's error matches. The letter's record decides, since it has the whole error.
func (v *View) Matches(d *meshtype.DeadLetter, f ErrorFilter) bool {
	if f.empty() {
		return true
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.matcher(f)(v.failureOf(d))
}

// DeadLetters is [deadletter.Store.DeadLetters] for the letters whose errors match.
func (v *View) DeadLetters(ctx context.Context, f meshtype.DeadFilter, by ErrorFilter, limit int, cursor string) (page []meshtype.DeadLetter, next string, err error) {
	return v.letters.Search(ctx, f, limit, cursor, v.narrowing(by))
}

// LatestDeadLetters is [View.DeadLetters] without the letters whose event has a later one at the same subscription.
func (v *View) LatestDeadLetters(ctx context.Context, f meshtype.DeadFilter, by ErrorFilter, limit int, cursor string) (page []meshtype.DeadLetter, next string, err error) {
	narrowing := v.narrowing(by)
	narrowing.LettersOf = v.lettersOf
	return v.letters.Search(ctx, f, limit, cursor, narrowing)
}

func (v *View) narrowing(by ErrorFilter) deadletter.Narrowing {
	if by.empty() {
		return deadletter.Everything()
	}
	candidates, indexed := v.candidates(by)
	return deadletter.Narrowing{
		Keep: func(d *meshtype.DeadLetter) bool { return v.Matches(d, by) },
		Skip: func(below uint64) uint64 {
			if below > indexed+1 {
				return below
			}
			if i, _ := slices.BinarySearch(candidates, below); i > 0 {
				return candidates[i-1] + 1
			}
			return 0
		},
	}
}

// candidates returns the sorted numbers of the dead letters that may match, among those up to indexed. Reading all
// letters would take seconds for each 100,000.
func (v *View) candidates(by ErrorFilter) (seqs []uint64, indexed uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	matches, causes := v.matcher(by), map[string]errorSignature{}
	// Note whether each event's error matches. Events without a record are left out.
	matched := make(map[string]bool, len(v.mirror.Data().records))
	for _, r := range v.mirror.Data().records {
		if r.Status == meshtype.RecordFailed || r.Status == meshtype.RecordSkipped {
			r.group(causes)
			matched[r.EventID] = matched[r.EventID] || matches(r)
		}
	}
	for id, letters := range v.dead {
		if match, recorded := matched[id]; match || !recorded {
			seqs = append(seqs, letters...)
		}
		indexed = max(indexed, slices.Max(letters))
	}
	slices.Sort(seqs)
	return seqs, indexed
}

// A variantTally counts a failure group's records by the status codes in their errors.
type variantTally map[string]*countedVariant

type countedVariant struct {
	meshtype.FailureVariant
	sampledAt time.Time
}

func (t variantTally) add(r *cachedRecord) {
	c := t[r.variant]
	if c == nil {
		c = &countedVariant{FailureVariant: meshtype.FailureVariant{Key: r.variant}}
		t[r.variant] = c
	}
	c.Total++
	if r.Status == meshtype.RecordFailed && !r.Exhausted {
		c.Retryable++
	}
	if !r.UpdatedAt.Before(c.sampledAt) {
		c.sampledAt = r.UpdatedAt
		c.Sample = r.EventID
		c.Error = r.text()
	}
}

func (t variantTally) largest() (list []meshtype.FailureVariant) {
	all := slices.SortedFunc(maps.Values(t), func(a, b *countedVariant) int { return cmp.Or(b.Total-a.Total, strings.Compare(a.Key, b.Key)) })
	for _, c := range all[:min(len(all), errorgroup.MaxVariants)] {
		c.Error = fmt.Sprintf("%.*s", errorgroup.SampleLength, c.Error)
		list = append(list, c.FailureVariant)
	}
	return list
}
