package upkeep

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/jsx/streamread"
	"jetmesh/mesh"
)

// settledPerSweep bounds the memory of one sweep; the next one continues.
const settledPerSweep = 100_000

// A DeadSweeper removes the dead letters of events that were settled since: replayed with success, marked dispatched, or
// skipped. A relay runs one. It is not safe for concurrent use.
type DeadSweeper struct {
	Mesh *mesh.Mesh
	Owns func(source string) bool // selects events by their outbox

	bucket time.Time // when the bucket of failure records was created: a new one numbers from 1
	read   uint64    // the last revision that was looked at
}

// A settlement is a closed failure record.
type settlement struct {
	subscription string
	generation   int
}

// settlements are those of one consumer and type, by event id.
type settlements map[string][]settlement

// Sweep reads the failure records that changed since the last sweep, and reads dead letters only if one of those is settled.
// At rest it takes two small requests, however many dead letters there are.
func (s *DeadSweeper) Sweep(ctx context.Context) error {
	dead, err := s.Mesh.JetStream().Stream(ctx, s.Mesh.Names.DeadStream())
	if err != nil {
		return fmt.Errorf("mesh: open stream %s: %w", s.Mesh.Names.DeadStream(), err)
	}
	if dead.CachedInfo().State.Msgs == 0 {
		return nil
	}
	settled, last, err := s.settled(ctx)
	if err != nil {
		return fmt.Errorf("mesh: list failure records: %w", err)
	}
	names := newLineages(s.Mesh)
	for kind, events := range settled {
		err := s.Mesh.EachDeadLetter(ctx, kind, func(d mesh.DeadLetter) error { return s.remove(ctx, &d, events[d.ID], names) })
		if err != nil && !errors.As(err, new(*mesh.FieldError)) { // a row with an illegal name was never published
			return err
		}
	}
	s.read = last
	return nil
}

// remove deletes a dead letter if one of its event's settlements applies to it.
func (s *DeadSweeper) remove(ctx context.Context, d *mesh.DeadLetter, list []settlement, names lineages) error {
	for _, by := range list {
		if d.Generation > by.generation || !s.Owns(d.Source) { // a later generation is a new failure
			continue
		}
		switch applies, err := names.continues(ctx, by.subscription, d.Subscription); {
		case err != nil:
			return err
		case !applies:
			continue
		}
		// The record under the letter's own name has the last word: a former name may be in use again.
		rec, _, err := s.Mesh.Record(ctx, d.Subscription, d.ID)
		if err != nil || rec != nil && !rec.Closed() {
			return err
		}
		if err := s.Mesh.DiscardDeadLetter(ctx, d.Seq); !errors.Is(err, mesh.ErrNoDeadLetter) {
			return err
		}
		return nil
	}
	return nil
}

// lineages tell which subscription took over another's events: records move with the events, dead letters keep the old name.
type lineages struct {
	floors *kv.Bucket
	names  mesh.Names
	known  map[string]lineage
}

func newLineages(m *mesh.Mesh) lineages {
	return lineages{floors(m), m.Names, map[string]lineage{}}
}

// subscriptionName keeps a damaged header of a dead letter out of subjects.
var subscriptionName = regexp.MustCompile(`^[\w-]{1,64}$`)

type lineage struct {
	owner  bool
	former []string
}

// continues reports whether an event that failed at the subscription before is now the business of the one named now.
func (l lineages) continues(ctx context.Context, now, before string) (bool, error) {
	if now == before {
		return true, nil
	}
	heir, err := l.of(ctx, now)
	if renamed := slices.Contains(heir.former, before); err != nil || renamed || !heir.owner {
		return renamed, err
	}
	other, err := l.of(ctx, before)
	return other.owner, err // an event has one owner at a time, so its consumer was moved
}

func (l lineages) of(ctx context.Context, subscription string) (lineage, error) {
	found, ok := l.known[subscription]
	if ok || !subscriptionName.MatchString(subscription) {
		return found, nil
	}
	for _, durable := range []string{l.names.OwnerDurable(subscription), l.names.TapDurable(subscription)} {
		var f mesh.Checkpoint
		if _, _, err := l.floors.Load(ctx, durable, &f); err != nil {
			return lineage{}, err
		}
		if f.Subscription != "" {
			found.owner = durable == l.names.OwnerDurable(subscription)
		}
		for _, r := range f.Renames {
			found.former = append(found.former, r.From)
		}
	}
	l.known[subscription] = found
	return found, nil
}

// settled returns the newly settled events, by consumer and type.
func (s *DeadSweeper) settled(ctx context.Context) (settled map[mesh.DeadFilter]settlements, last uint64, err error) {
	records := kv.Open(s.Mesh.JetStream(), s.Mesh.Names.FailuresBucket()).Source("*.*")
	if records.Opened, err = records.JS.Stream(ctx, records.Stream); err != nil {
		return nil, 0, err
	}
	info := records.Opened.CachedInfo()
	if !info.Created.Equal(s.bucket) || info.State.LastSeq < s.read {
		s.bucket, s.read = info.Created, 0
	}
	if s.read == info.State.LastSeq {
		return nil, s.read, nil
	}
	settled = map[mesh.DeadFilter]settlements{}
	found := 0
	err = records.Between(ctx, s.read+1, info.State.LastSeq+1, func(msg *streamread.Message) bool {
		last = msg.Seq
		var rec mesh.Record
		// Only an operator's decision settles a dead event, and it raises the generation. Ordinary retries end at 0.
		if json.Unmarshal(msg.Data, &rec) == nil && rec.Closed() && rec.Generation > 0 && rec.Subscription != "" && s.Owns(rec.Source) {
			kind := mesh.DeadFilter{Consumer: rec.Consumer, Type: rec.EventType}
			if settled[kind] == nil {
				settled[kind] = settlements{}
			}
			settled[kind][rec.EventID] = append(settled[kind][rec.EventID], settlement{rec.Subscription, rec.Generation})
			found++
		}
		return found < settledPerSweep
	})
	if found < settledPerSweep {
		last = info.State.LastSeq
	}
	return settled, last, err
}
