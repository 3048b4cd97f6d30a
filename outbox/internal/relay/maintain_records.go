package relay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/upkeep"
	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

const (
	maxPurgedRecords = 50_000  // records deleted per pass; the rest wait for the next pass
	maxOpenRecords   = 200_000 // open records held in memory; above this, dead letters and the inbox are not purged
	recordBatch      = 500     // records or dead letters whose rows are looked up at once
)

func recordKey(subscription, eventID string) string { return subscription + "." + eventID }

// A closedRecord is a closed failure record that may be deleted once its event is past the retention.
type closedRecord struct {
	subscription, eventID, consumer, eventType string
	revision                                   uint64
	updatedAt                                  time.Time
}

// recordRetention returns how long to keep the records of settled events: the configured retention, or less while the
// failure bucket is nearly full.
func (p *purger) recordRetention(ctx context.Context) (time.Duration, error) {
	stream, err := p.m.JetStream().Stream(ctx, kv.Stream(p.m.Names.FailuresBucket()))
	if err != nil {
		return 0, fmt.Errorf("read the size of the failure bucket: %w", err)
	}
	if aboveHighWater(stream.CachedInfo()) {
		return min(p.cfg.Retention, nearlyFullInterval), nil
	}
	return p.cfg.Retention, nil
}

// purgeRecordsAndInbox purges the failure records, dead letters and inbox notes of this outbox's events; other outboxes
// purge their own. Records carry other machines' timestamps, but clock skew is small next to a retention. Unless the
// bucket is nearly full, it runs at most once per recordInterval.
func (p *purger) purgeRecordsAndInbox(ctx context.Context) error {
	kept, err := p.recordRetention(ctx)
	if err != nil || kept == p.cfg.Retention && time.Since(p.recordsPurgedAt) < p.recordInterval() {
		return err
	}
	now := p.m.Now()
	open := map[string]bool{}
	var closed []closedRecord
	p.keptRecords = 0
	err = p.m.Engine(sibling.Only).Ledger.EachRecord(ctx, func(r *mesh.Record, revision uint64) {
		p.keptRecords++
		switch {
		case !r.Closed():
			if len(open) <= maxOpenRecords {
				open[recordKey(r.Subscription, r.EventID)] = true
			}
		case p.owns(r.Source) && r.UpdatedAt.Before(now.Add(-kept)) && len(closed) < maxPurgedRecords:
			closed = append(closed, closedRecord{r.Subscription, r.EventID, r.Consumer, r.EventType, revision, r.UpdatedAt})
		}
	})
	if err != nil {
		return err
	}
	if err := p.purgeRecords(ctx, closed, kept); err != nil {
		return err
	}
	if len(open) > maxOpenRecords {
		p.log.Warn().Msg("too many failed events to purge dead letters and the inbox: replay or skip the events")
	} else {
		if err := p.purgeDeadLetters(ctx, now.Add(-p.cfg.Retention), open); err != nil {
			return err
		}
		if err := p.purgeInbox(ctx, open); err != nil {
			return err
		}
	}
	p.recordsPurgedAt = time.Now()
	return nil
}

// purgeRecords deletes closed records. It keeps a record while its subscription has an unacked message from before the
// record was closed: without the record, that message would run the handler again.
func (p *purger) purgeRecords(ctx context.Context, closed []closedRecord, kept time.Duration) error {
	outstanding := map[[3]string]time.Time{}
	for step := range slices.Chunk(closed, recordBatch) {
		began := time.Now()
		ids := make([]string, len(step))
		for i, r := range step {
			ids[i] = r.eventID
		}
		keep, err := p.retainedEvents(ctx, ids, kept)
		if err != nil {
			return err
		}
		for _, r := range step {
			if keep[r.eventID] {
				continue
			}
			key := [3]string{r.subscription, r.consumer, r.eventType}
			oldest, known := outstanding[key]
			if !known {
				if oldest, err = p.m.Engine(sibling.Only).Registry.Outstanding(ctx, r.subscription, r.consumer, r.eventType); err != nil {
					return err
				}
				outstanding[key] = oldest
			}
			if !oldest.IsZero() && oldest.Before(r.updatedAt) {
				continue
			}
			if err := p.m.Engine(sibling.Only).Ledger.ForgetRecord(ctx, r.subscription, r.eventID, r.revision); err != nil {
				return err
			}
		}
		if err := store.Throttle(ctx, time.Since(began)); err != nil {
			return err
		}
	}
	return nil
}

// purgeDeadLetters deletes the dead letters of events that are gone or have been settled for the retention. It keeps a
// dead letter while its subscription, which may be a tap, has an open failure record for the event.
func (p *purger) purgeDeadLetters(ctx context.Context, cutoff time.Time, open map[string]bool) error {
	for seq := uint64(1); seq != 0; {
		began := time.Now()
		letters, next, err := p.m.Engine(sibling.Only).DeadLetters.DeadLettersFrom(ctx, seq)
		if err != nil {
			return err
		}
		p.keptRecords += len(letters)
		var ids []string
		for _, d := range letters {
			ids = append(ids, d.ID)
		}
		keep, err := p.retainedEvents(ctx, ids, p.cfg.Retention)
		if err != nil {
			return err
		}
		for _, d := range letters {
			if d.DiedAt.After(cutoff) {
				return nil // all later dead letters are younger still
			}
			if !p.owns(d.Source) || keep[d.ID] || open[recordKey(d.Subscription, d.ID)] {
				continue
			}
			if err := p.m.DiscardDeadLetter(ctx, d.Seq); err != nil && !errors.Is(err, mesh.ErrNoDeadLetter) {
				return fmt.Errorf("purge dead letters: %w", err)
			}
		}
		if seq = next; seq != 0 {
			if err := store.Throttle(ctx, time.Since(began)); err != nil {
				return err
			}
		}
	}
	return nil
}

// deadSweepLoop removes the dead letters of settled events, so that every dead letter that remains needs an operator.
func (s *session) deadSweepLoop(ctx context.Context) error {
	sweeper := upkeep.DeadSweeper{Mesh: s.m, Owns: s.owns}
	for {
		began := time.Now()
		if err := sweeper.Sweep(ctx); err != nil && ctx.Err() == nil {
			s.logFault(zerolog.WarnLevel, err).Msg("dead letters of settled events cannot be removed, trying again")
		}
		if retry.Sleep(ctx, s.tuning.DeadSweepInterval+time.Since(began)) != nil { // pause longer after a long sweep, to limit the load on NATS
			return nil
		}
	}
}
