package topiclog

import (
	"context"
	"fmt"
	"maps"
	"time"

	"jetmesh/internal/engine/subscribers"
)

// unreportedPositions exceeds the positions that a relay gives out between two reports. It is small enough that a
// reader's 32-bit column outlasts thousands of failovers.
const unreportedPositions = 500_000

// raiseHead sets the head of type $1 to $2. Relays of every release take that for events that were deleted by hand.
const raiseHead = `
insert into {{schema}}.topic as t (event_type, last_position) values ($1, $2)
on conflict (event_type) do update set last_position = greatest(t.last_position, excluded.last_position)`

// SkipLostPositions moves the head past the positions that subscribers may have seen and the database has lost, since
// a handler may ignore an event whose position is not above the last. It does so if the caller suspects a loss, or if
// the outbox's report is ahead of the database.
//
// Call it before Recover and Run. It returns only an error that may pass, and only if a loss is suspected, because a
// lasting problem with topics must not stop written events.
func (l *Log) SkipLostPositions(ctx context.Context, suspected bool) error {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	err := l.skipLostPositions(ctx, suspected)
	if suspected && mayPass(err) {
		return fmt.Errorf("skip the lost positions of published events: %w", err)
	}
	if l.topicsInUse.Load() {
		l.logFailure(ctx, "recover", err)
	}
	return nil
}

func (l *Log) skipLostPositions(ctx context.Context, suspected bool) error {
	report, err := l.furthestReport(ctx)
	reported := reportedHead(report)
	if err != nil || reported == 0 && !suspected {
		return err
	}
	if err := l.ensureLoaded(ctx); err != nil {
		return err
	}
	l.mu.Lock()
	head := l.head
	heads := maps.Clone(l.heads)
	l.mu.Unlock()
	eventType := anyPublishedType(heads, report)
	if eventType == "" || head >= reported && !suspected {
		return nil
	}
	next := max(head, reported) + unreportedPositions
	batch := l.begin(time.Second, liveLock)
	batch.Queue(l.Schema.SQL(raiseHead), eventType, next)
	l.loaded.Store(false)
	if err := l.commit(ctx, batch); err != nil {
		return err
	}
	l.Logger.Info().Int64("from", head).Int64("to", next).Msg("the database may have lost published events: their positions are skipped")
	return nil
}

// furthestReport returns the outbox's report with the highest head. After an adoption it may be under a former id.
func (l *Log) furthestReport(ctx context.Context) (furthest subscribers.Report, err error) {
	for _, source := range append([]string{l.Source}, l.FormerSources...) {
		report, err := l.store.Report(ctx, source)
		if err != nil {
			return furthest, err
		}
		if reportedHead(report) > reportedHead(furthest) {
			furthest = report
		}
	}
	return furthest, nil
}

// reportedHead counts the events if the stored report has no head.
func reportedHead(r subscribers.Report) int64 {
	var events int64
	for _, t := range r.Types {
		events += t.Published
	}
	return max(r.Head, events)
}

// anyPublishedType returns a type that the outbox has published, or "".
func anyPublishedType(heads map[string]int64, r subscribers.Report) (last string) {
	for eventType, head := range heads {
		if head > 0 {
			last = max(last, eventType)
		}
	}
	for eventType, t := range r.Types {
		if t.Published > 0 {
			last = max(last, eventType)
		}
	}
	return last
}
