package relay

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/outbox/store"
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
	err = engine.Of(p.m).Ledger.EachRecord(ctx, func(r *meshtype.Record, revision uint64) {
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
				if oldest, err = engine.Of(p.m).Registry.Outstanding(ctx, r.subscription, r.consumer, r.eventType); err != nil {
					return err
				}
				outstanding[key] = oldest
			}
			if !oldest.IsZero() && oldest.Before(r.updatedAt) {
				continue
			}
			if err := engine.Of(p.m).Ledger.ForgetRecord(ctx, r.subscription, r.eventID, r.revision); err != nil {
				return err
			}
		}
		if err := store.Throttle(ctx, time.Since(began)); err != nil {
			return err
		}
	}
	return nil
}
