package relay

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/pg/anydriver"
)

// These statements make debounced events due: those with one of the ids $1, and all that go to the consumers $2. The
// copies of a published event share the first 21 characters of its id.
//
// An event that was sent, and then changed on this server, gets a new id. That is rare: the trigger debounce_written
// keeps changes off an event that is due, so the lost commits must have brought its time forward.
const (
	writtenWasSent   = `id::text in (select unnest($1::text[]))`
	publishedWasSent = `left(id::text, 21) in (select left(unnest($1::text[]), 21))`

	releaseWritten = `
update {{schema}}.scheduled set not_before = least(not_before, now()), debounce_key = null,
	id = case when debounce_server = pg_postmaster_start_time() and ` + writtenWasSent + ` then gen_random_uuid() else id end
where id = any(array(
	select id from {{schema}}.scheduled where debounce_key is not null and (` + writtenWasSent + ` or consumer = any($2::text[]))
	for update skip locked))`
	releasePublished = `
update {{schema}}.topic_scheduled set not_before = least(not_before, now()), debounce_key = null,
	id = case when debounce_server = pg_postmaster_start_time() and ` + publishedWasSent + ` then gen_random_uuid() else id end
where id = any(array(
	select id from {{schema}}.topic_scheduled where debounce_key is not null
		and (` + publishedWasSent + ` or event_type in (select event_type from {{schema}}.topic_subscriber where consumer = any($2::text[])))
	for update skip locked))`
)

// releaseDebounced makes the debounced events due that may have been sent before the data loss. A write can replace such
// an event's payload, and the old message or its failure record would then report a success for the new payload. The
// recovery prevents that only for events that have an outbox row.
//
// All other events keep waiting. So does one whose message was acked without a record, since nothing refers to it.
func (r *recovery) releaseDebounced(ctx context.Context, sent sentMessages) error {
	ids := slices.Clone(sent.missing)
	err := engine.Of(r.m).Ledger.EachRecord(ctx, func(rec *meshtype.Record, _ uint64) {
		if r.owns(rec.Source) {
			ids = append(ids, rec.EventID)
		}
	})
	if err != nil {
		return err
	}
	for _, release := range []string{releaseWritten, releasePublished} {
		_, err := r.db.Exec(ctx, r.cfg.Schema.SQL(release), ids, sent.unsearched)
		if err != nil && anydriver.SQLState(err) != pgerrcode.InsufficientPrivilege { // a relay without the grant has never moved such an event
			return fmt.Errorf("release debounced events: %w", err)
		}
	}
	return nil
}
