package relay

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/identity"
	"jetmesh/internal/outbox/store"
)

// A restored backup looks like a restart of Postgres if no relay recorded a WAL position after the backup was taken. So
// if a handler keeps its inbox in this database, a success from before the restart counts only if the inbox has its
// note. Other handlers cannot be verified, and are trusted, because a mere restart must not repeat them.

// An inboxCheck verifies that the inbox has a row (a note) for each success that a handler reports. Its zero value
// trusts all successes.
type inboxCheck struct {
	inbox         string // name of this outbox's own inbox, as outcomes carry it
	home          string // identity of the database
	postgresStart time.Time
	streamLast    uint64 // last sequence of the events stream when the session began
}

func (r *recovery) initInboxCheck(ctx context.Context, streamLast uint64) error {
	r.notes = inboxCheck{inbox: identity.InboxName(r.cfg.Schema, r.lease.home), home: r.lease.home, streamLast: streamLast}
	if err := r.db.QueryRow(ctx, `select pg_postmaster_start_time()`).Scan(&r.notes.postgresStart); err != nil {
		return fmt.Errorf("ask when Postgres started: %w", err)
	}
	return nil
}

// suspects reports whether a success may have committed before Postgres started. There are two tests. One compares the
// handler's start time with that of Postgres; it also catches an old success that a failure record reports again for a
// newer message. The other checks whether the message predates this session. It needs no clock, but also matches after
// a mere restart of the relay, so it applies only to this outbox's own inbox.
func (c *inboxCheck) suspects(o *wire.Outcome, inbox string) bool {
	return o.Succeeded() && (o.StartedAt.Before(c.postgresStart) || inbox == c.inbox && o.StreamSeq <= c.streamLast)
}

// withMissingInboxRows finds the unsettled events that the inbox does not record as handled. The subqueries keep the
// planner from scanning the outbox or the inbox.
const withMissingInboxRows = `
with missing as materialized (
	select o.*, u.stream_seq as outcome_seq, $4::jsonb ->> o.consumer as subscription
	from unnest($1::uuid[], $2::int[], $3::bigint[]) u (id, generation, stream_seq),
		lateral (select seq, id, consumer, event_type, idempotency_key, headers, generation, status, next_retry_at from {{schema}}.outbox where id = u.id limit 1) o
	where o.status in ('pending', 'dispatching', 'failed') and o.generation <= u.generation and {{note}} is null
)`

const (
	inboxRowExists = `(select true from {{schema}}.inbox i where (i.subscription, i.consumer, i.event_type, i.key) =
		($4::jsonb ->> o.consumer, ` + taps.OriginalConsumer + `, o.event_type, coalesce(` + taps.OriginalKey + `, '#' || ` + taps.OriginalID + `)))`
	missingRows = ` ` + suspectColumns + `o.outcome_seq from missing o `
	// A stored outcome may name no inbox. Its handler is assumed to use this outbox's inbox if the inbox
	// has notes of the handler, including one for its latest dispatched event. Old notes alone prove nothing, because
	// the handler may have moved to another database or to mesh.Handle.
	missingRowsOfUnnamedInboxes = `, once as materialized (
	select k.consumer, k.event_type from (select distinct subscription, consumer, event_type from missing) k
	where case when exists (select from {{schema}}.inbox i where (i.subscription, i.consumer, i.event_type) = (k.subscription, k.consumer, k.event_type))
		then coalesce((select ` + inboxRowExists + ` is not null from {{schema}}.outbox o
			where (o.consumer, o.event_type, o.status) = (k.consumer, k.event_type, 'dispatched') order by o.seq desc limit 1), true) end
)` + missingRows + `join once using (consumer, event_type)`
)

// verifyNotes redelivers the events whose success the inbox does not record. It runs before the outcomes are applied. A
// redelivery raises the row's generation, so the unconfirmed success then changes nothing.
func (r *recovery) verifyNotes(ctx context.Context, got []outcomeMsg) error {
	byInbox := map[string][]*wire.Outcome{}
	for _, a := range got {
		if !r.notes.mayBeHere(a.inbox) {
			continue
		}
		for i := range a.batch.Outcomes {
			if o := &a.batch.Outcomes[i]; r.notes.suspects(o, a.inbox) && checkOutcome(o) == nil {
				byInbox[a.inbox] = append(byInbox[a.inbox], o)
			}
		}
	}
	for inbox, outcomes := range byInbox {
		rows, err := r.missingNotes(ctx, inbox, outcomes)
		if err != nil {
			return err
		}
		again, err := r.deliverAgain(ctx, rows)
		if err != nil {
			return err
		}
		if again > 0 {
			r.log.Warn().Int("events", again).Str("first", rows[0].id).
				Msg("the inbox does not confirm events handled before Postgres started: they are delivered again")
		}
	}
	return nil
}

// doubtfulWithoutRows returns the events that have a doubtful success and no row. Such a success must be dropped, because
// the row may be made again between the checks and the update. That row then meets its old message as a duplicate.
func (r *recovery) doubtfulWithoutRows(ctx context.Context, got []outcomeMsg) (map[string]bool, error) {
	var ids []string
	for _, a := range got {
		for i := range a.batch.Outcomes {
			o := &a.batch.Outcomes[i]
			isResult := o.Working == nil && o.Command == ""
			if isResult && (r.notes.suspects(o, a.inbox) || r.checkpoint.isSuspect(o, a.msg)) && checkOutcome(o) == nil {
				ids = append(ids, o.EventID)
			}
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	missing, err := store.QueryAll(ctx, r.db.ByIndex(), pgx.RowTo[string], r.cfg.Schema.SQL(idsWithoutRows), store.UUIDs(ids))
	if err != nil {
		return nil, fmt.Errorf("look for the rows of doubtful successes: %w", err)
	}
	set := map[string]bool{}
	for _, id := range missing {
		set[id] = true
	}
	return set, nil
}

// mayBeHere reports whether an inbox may be in this database. It reports true if the handler did not name its inbox.
func (c *inboxCheck) mayBeHere(inbox string) bool {
	schema, home, named := strings.Cut(inbox, "@")
	return inbox == "" || named && (home == c.home || home == "") && store.Schema(schema).Check() == nil
}

func (r *recovery) missingNotes(ctx context.Context, inbox string, outcomes []*wire.Outcome) ([]suspectRow, error) {
	ids, generations, streamSeqs := make([]string, len(outcomes)), make([]int, len(outcomes)), make([]int64, len(outcomes))
	for i, o := range outcomes {
		ids[i] = o.EventID
		generations[i] = o.Generation
		streamSeqs[i] = int64(o.StreamSeq)
	}
	if err := r.reopenUnowned(ctx, ids, generations); err != nil {
		return nil, err
	}
	subscriptions := map[string]string{}
	owners := r.routes.list()
	for _, d := range owners {
		for _, consumer := range d.Consumers {
			subscriptions[consumer] = d.Subscription
		}
	}
	byConsumer, err := json.Marshal(subscriptions)
	if err != nil {
		return nil, fmt.Errorf("encode the owners of consumers: %w", err)
	}
	find := func(note, rows string) ([]suspectRow, error) {
		found, err := r.querySuspects(ctx, strings.Replace(withMissingInboxRows, "{{note}}", note, 1)+rows, store.UUIDs(ids), generations, streamSeqs, string(byConsumer))
		setSucceeded(found, ids, generations)
		return found, err
	}
	if inbox == "" {
		return find(inboxRowExists, missingRowsOfUnnamedInboxes)
	}
	schema, _, _ := strings.Cut(inbox, "@")
	rows, err := find(store.Schema(schema).SQL(inboxRowExists), missingRows)
	if state := store.SQLState(err); state == pgerrcode.InsufficientPrivilege || state == pgerrcode.UndefinedTable {
		// The inbox cannot be read, so redeliver all events. The handler skips those that it has already handled.
		return find("null", missingRows)
	}
	return rows, err
}
