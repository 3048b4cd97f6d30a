package taps

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/retry"
)

// A Tap says which events a consumer gets copies of. It is stored in NATS, so its JSON must stay compatible.
type Tap struct {
	Source string `json:"source,omitempty"`
	// Types has each event type's start, which never changes. The tap gets the events that were not sent before it.
	Types map[string]time.Time `json:"types,omitempty"`
	// Ordered says that a type which joins the others must bring no event from before its start.
	Ordered bool `json:"ordered,omitempty"`
	// RemovedAt is set while the tap is removed. Relays then stop copying, and skip the copies that are left.
	RemovedAt time.Time  `json:"removedAt,omitzero"`
	Inherited *Inherited `json:"inherited,omitempty"`
}

// Inherited is the position of a tap that an old release has stored with a durable on its source's subjects. It applies
// to the types that start at Start.
type Inherited struct {
	Subscription string    `json:"subscription"`
	Start        time.Time `json:"start"`
	Periods      []Period  `json:"periods"` // of the earlier events that the tap still needs
}

// A Period is a part of the events stream. Its sequences decide about the events near its ends, where clocks cannot.
type Period struct {
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
	First int64     `json:"first"`
	Last  int64     `json:"last"`
}

// All has a mesh's taps, by their consumers.
type All map[string]Tap

// Of returns the sorted consumers of the taps that get a source's events.
func (all All) Of(source string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(c string) bool { return all[c].Source != source || len(all[c].Types) == 0 })
}

// Load reads all taps from the bucket mesh-floors.
func Load(ctx context.Context, bucket *kv.Bucket) (all All, err error) {
	_, _, err = bucket.Load(ctx, floors.Taps, &all)
	return all, err
}

// Change edits the taps by compare-and-set, and returns the result. edit may run several times.
func Change(ctx context.Context, bucket *kv.Bucket, edit func(All) (changed bool)) (All, error) {
	for try := 1; ; try++ { // in a deploy, many processes write at once
		all, err := kv.Change(ctx, bucket, floors.Taps, func(all *All, _ bool) bool {
			if *all == nil {
				*all = All{}
			}
			return edit(*all)
		})
		if !errors.Is(err, kv.ErrConflict) || retry.Sleep(ctx, retry.Delay(try, 10*time.Millisecond, time.Second)) != nil {
			return all, err
		}
	}
}

// Lookback is how far back a tap starts by default. It covers a deploy in which the publisher comes first.
const Lookback = time.Hour

// A Declaration is what a process's code says about one of its consumers.
type Declaration struct {
	Source string
	Types  []string
	Start  time.Time
	// OrderedAt is the time of an ordered tap's declaration. A type that joins others starts then.
	OrderedAt time.Time
}

// Declare adds the types that a consumer lacks, and ends its removal.
func (all All) Declare(consumer string, d Declaration) (changed bool) {
	t := all[consumer]
	start := d.Start
	switch {
	case len(t.Types) > 0 && !d.OrderedAt.IsZero():
		start = d.OrderedAt
	case len(t.Types) == 0 && t.Inherited != nil:
		start = t.Inherited.Start
	}
	for _, eventType := range d.Types {
		changed = all.add(consumer, d.Source, eventType, start) || changed
	}
	if changed {
		t = all[consumer]
		t.Ordered = !d.OrderedAt.IsZero()
		all[consumer] = t
	}
	return changed
}

// Restore adds what NATS has lost of a tap, unless it is removed.
func (all All) Restore(consumer string, t Tap) (changed bool) {
	if !all[consumer].RemovedAt.IsZero() {
		return false
	}
	for eventType, start := range t.Types {
		changed = all.add(consumer, t.Source, eventType, start) || changed
	}
	return changed
}

func (all All) add(consumer, source, eventType string, start time.Time) bool {
	t := all[consumer]
	if _, known := t.Types[eventType]; known {
		return false
	}
	types := map[string]time.Time{eventType: start.Truncate(time.Microsecond).UTC()}
	maps.Copy(types, t.Types)
	all[consumer] = Tap{Source: source, Types: types, Ordered: t.Ordered, Inherited: t.Inherited}
	return true
}

// Remove ends the copying for those of the consumers that are taps, and returns them.
func Remove(ctx context.Context, bucket *kv.Bucket, consumers []string, now time.Time) (removed []string, err error) {
	_, err = Change(ctx, bucket, func(all All) (changed bool) {
		removed = nil
		for _, consumer := range consumers {
			t, isTap := all[consumer]
			if isTap {
				removed = append(removed, consumer)
			}
			if isTap && t.RemovedAt.IsZero() {
				all[consumer] = Tap{Source: t.Source, RemovedAt: now.UTC()}
				changed = true
			}
		}
		return changed
	})
	return removed, err
}

// FormerKind is the kind under which old releases have stored a tap's durable, checkpoint, claim and pause.
const FormerKind = "tap"

// FormerDurable is the name of that durable.
func FormerDurable(subscription string) string { return "tap_" + subscription }
