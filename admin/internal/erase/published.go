package erase

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

const hasContent = `content_type <> '` + mesh.ErasedContentType + `'`

// awaitedBySubscriber is the SQL condition for a published event e that a subscriber still waits for. An event without
// a position in the log always counts, because the relay may not have read the subscribers yet.
const awaitedBySubscriber = hasContent + ` and (position is null or exists (
	select from {{schema}}.topic_subscriber s
	where s.event_type = e.event_type and not s.removed and s.place < e.position and e.numbered_at >= coalesce(s.start_at, '-infinity')))`

const erasePublished = `update {{schema}}.topic_event set payload = '', headers = ` + keptHeaders + `, content_type = '` + mesh.ErasedContentType + `' where id = $1`

func (x *erasure) scheduledPublishes(ctx context.Context) ([]func() error, error) {
	return x.findPublished(ctx, `true, true from {{schema}}.topic_scheduled`+whereAggregate, `delete from {{schema}}.topic_scheduled where id = $1`,
		erasePublished) // the event may have entered the log since the search
}

func (x *erasure) published(ctx context.Context) ([]func() error, error) {
	return x.findPublished(ctx, awaitedBySubscriber+`, `+hasContent+` from {{schema}}.topic_event e`+whereAggregate, erasePublished)
}

// findPublished is like findRows for the tables of topics. Each step runs the statements with an event's id.
func (x *erasure) findPublished(ctx context.Context, query string, statements ...string) ([]func() error, error) {
	known := len(x.ids)
	steps, err := x.findRows(ctx, `'', `+query, func(id string, _ bool) error {
		for _, statement := range statements {
			if _, err := x.db().Exec(ctx, x.Schema.SQL(statement), id); err != nil {
				return err
			}
		}
		return nil
	})
	x.hasPublished = x.hasPublished || len(x.ids) > known
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == pgerrcode.InsufficientPrivilege {
		x.recipients["published events: the database user may not read them; erase again as the schema's owner"] = true
		return nil, nil
	}
	return steps, err
}

// awaitCopying waits for the transactions that may have read a published event before it was erased. The statement that
// copies events for a subscriber also updates topic_subscriber, so each such transaction holds a lock on it.
//
// A waiting lock stops all copying, so each wait is short, and the relay gets a turn after it.
func (x *erasure) awaitCopying(ctx context.Context) error {
	const tries, pause = 6, 200 * time.Millisecond
	for range tries {
		batch := readcommitted.NewBatch()
		batch.Queue(`set local lock_timeout = '500ms'`)
		batch.Queue(x.Schema.SQL(`lock table {{schema}}.topic_subscriber in share mode`))
		err := x.db().Send(ctx, batch)
		if pg, ok := errors.AsType[*pgconn.PgError](err); !ok || pg.Code != pgerrcode.LockNotAvailable {
			return err
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return fmt.Errorf("an open transaction locks %s.topic_subscriber: end it, and erase again", x.Schema)
}

const copiesSinceSearch = `select id::text from {{schema}}.outbox` + whereAggregate + `
	and headers ->> '` + mesh.PublishedIDHeader + `' = any($3::text[]) and id::text <> all($3::text[])`

// copiedSinceSearch reports whether the relay has made copies that the search did not find. Call it after the log was
// erased: no further copy can appear then.
func (x *erasure) copiedSinceSearch(ctx context.Context) (bool, error) {
	if !x.hasPublished {
		return false, nil
	}
	if err := x.awaitCopying(ctx); err != nil {
		return false, fmt.Errorf("admin: wait for the relay's copies: %w", err)
	}
	rows, err := x.db().Query(ctx, x.Schema.SQL(copiesSinceSearch), x.aggregateType, x.aggregateID, slices.Collect(maps.Keys(x.ids)))
	if err != nil {
		return false, fmt.Errorf("admin: search new copies: %w", err)
	}
	ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
	return len(ids) > 0, err
}

// searchAgainIfCopied repeats the search if the relay has copied a published event for a subscriber since. Such copies
// are not handled yet, so it fails unless SkipUnfinished is set.
func (x *erasure) searchAgainIfCopied(ctx context.Context, reports []placeReport, steps [][]func() error) error {
	if copied, err := x.copiedSinceSearch(ctx); err != nil || !copied {
		return err
	}
	if !x.SkipUnfinished {
		return errors.New("admin: a subscriber received published events of the aggregate during the erasure: erase again")
	}
	newReports, newSteps, err := search(ctx, slices.Concat(x.places()))
	copy(reports, newReports)
	copy(steps, newSteps)
	if err != nil {
		return err
	}
	return x.refuseNewerWork(ctx)
}
