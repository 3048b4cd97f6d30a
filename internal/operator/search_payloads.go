package operator

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// FindByPayload is [Schema.Find] for the events that match accepts, which gets each with its payload. A page reads
// payloads for about half a second, and up to 16 MiB of them. So it may be short or empty, and yet have a NextCursor.
// Scheduled events never match, and LatestFailed is refused.
func (s Schema) FindByPayload(ctx context.Context, db SnapshotBeginner, q Query, match func(*mesh.Event) bool, limit int, cursor string) (page Page, err error) {
	limit = cmp.Or(limit, DefaultLimit)
	if err := s.checkPage(&q, limit); err != nil {
		return Page{}, err
	}
	if q.LatestFailed {
		return Page{}, &mesh.FieldError{Field: "sort", Reason: "must be created in a search of payloads"}
	}
	after := pagePosition{seq: math.MaxInt64}
	if cursor != "" {
		if after, err = q.parseCursor(cursor); err != nil {
			return Page{}, err
		}
	}
	ofRows, possible := q.withStatuses()
	if !possible {
		return Page{}, nil
	}
	err = pgx.BeginTxFunc(ctx, db, readcommitted.Snapshot, func(tx pgx.Tx) (err error) {
		if ofRows, err = s.narrowToWritten(ctx, tx, ofRows); err != nil {
			return err
		}
		if page, after, err = (search{schema: s, tx: tx, query: ofRows, after: after, limit: limit}).inPayloads(ctx, match); err != nil {
			return err
		}
		return s.markHeld(ctx, tx, page.Items)
	})
	if err != nil {
		return Page{}, fmt.Errorf("outbox: search payloads: %w", store.Schema(s).ExplainMissing(err))
	}
	if after.seq == 0 {
		page.SearchedTo = time.Time{}
	} else {
		page.NextCursor = q.cursor(after)
	}
	return page, nil
}

// inPayloads is like run. It reads the query's events in steps, and keeps those that match.
func (q search) inPayloads(ctx context.Context, match func(*mesh.Event) bool) (page Page, next pagePosition, err error) {
	scan := store.NewPayloadScan(match, sparseBudget)
	for step := q; ; step.limit = min(4*step.limit, minScanRows) {
		rows, end, err := step.run(ctx)
		if err != nil {
			return Page{}, next, err
		}
		events := make([]mesh.Event, len(rows))
		for i := range rows {
			events[i] = rows[i].Event
		}
		matches, err := scan.Read(ctx, q.tx, store.Schema(q.schema), "outbox", events)
		if err != nil {
			return Page{}, next, err
		}
		for i, matched := range matches {
			if matched && len(page.Items) == q.limit {
				return page, next, nil
			}
			if matched {
				page.Items = append(page.Items, rows[i])
			}
			next = pagePosition{rows[i].Seq, rows[i].CreatedAt}
			page.SearchedTo = rows[i].CreatedAt
		}
		if len(matches) == len(rows) {
			next = end
		}
		if next.seq == 0 || scan.Spent() {
			return page, next, nil
		}
		step.after = next
	}
}
