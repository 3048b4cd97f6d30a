package mesh

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"jetmesh/internal/read"
)

// settledPerSweep bounds the memory of one sweep; the next one continues.
const settledPerSweep = 100_000

// A DeadSweeper removes the dead letters of events that were settled since: replayed with success, marked dispatched, or
// skipped. A relay runs one. It is not safe for concurrent use.
type DeadSweeper struct {
	Mesh *Mesh
	Owns func(source string) bool // selects events by their outbox

	bucket time.Time // when the bucket of failure records was created: a new one numbers from 1
	read   uint64    // the last revision that was looked at
}

// Sweep reads the failure records that changed since the last sweep, and reads dead letters only if one of those is settled.
func (s *DeadSweeper) Sweep(ctx context.Context) error {
	depths, err := s.Mesh.DeadLetterDepths(ctx)
	if err != nil || len(depths) == 0 {
		return err
	}
	settled, last, err := s.settled(ctx)
	if err != nil {
		return fmt.Errorf("mesh: list failure records: %w", err)
	}
	for subscription, generations := range settled {
		err := s.Mesh.EachDeadLetter(ctx, DeadFilter{Subscription: subscription}, func(d DeadLetter) error {
			// A letter of a later generation is a new failure: the event was replayed after its record was read.
			if generation, ok := generations[d.ID]; !ok || d.Generation > generation {
				return nil
			}
			if err := s.Mesh.DiscardDeadLetter(ctx, d.Seq); !errors.Is(err, ErrNoDeadLetter) {
				return err
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	s.read = last
	return nil
}

// settled returns the generations of newly settled events, by subscription and event id.
func (s *DeadSweeper) settled(ctx context.Context) (settled map[string]map[string]int, last uint64, err error) {
	records := s.Mesh.ledger.source(s.Mesh.ledger.subject("*", "*"))
	if records.Opened, err = records.JS.Stream(ctx, records.Stream); err != nil {
		return nil, 0, err
	}
	info := records.Opened.CachedInfo()
	if !info.Created.Equal(s.bucket) || info.State.LastSeq < s.read {
		s.bucket, s.read = info.Created, 0
	}
	settled, last = map[string]map[string]int{}, s.read
	found := 0
	err = records.Between(ctx, s.read+1, info.State.LastSeq+1, func(msg *read.Message) bool {
		last = msg.Seq
		var rec Record
		// Only an operator's decision settles a dead event, and it raises the generation. Ordinary retries end at 0.
		if json.Unmarshal(msg.Data, &rec) == nil && rec.Closed() && rec.Generation > 0 && rec.Subscription != "" && s.Owns(rec.Source) {
			if settled[rec.Subscription] == nil {
				settled[rec.Subscription] = map[string]int{}
			}
			settled[rec.Subscription][rec.EventID] = rec.Generation
			found++
		}
		return found < settledPerSweep
	})
	return settled, last, err
}

// Settled reports whether a dead letter's event was dispatched or skipped since. Such a letter stays until the next sweep.
func (v *View) Settled(d *DeadLetter) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	r, ok := v.records[d.Subscription+"."+d.ID]
	return ok && r.Closed() && r.Generation >= d.Generation
}
