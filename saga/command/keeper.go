package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Keeper returns a keeper that copies into an outbox. The caller runs the view.
func (v *View) Keeper(pool *pgxpool.Pool, schema outbox.Schema) *Keeper {
	return &Keeper{view: v, db: readcommitted.DB{Pool: pool}, schema: schema, copies: map[string]bool{}}
}

// A Keeper is part of the admin server. It gives an unfinished command that has no outbox row the row that [Write] and the bridge would have left. The
// relay then restores it like any other.
//
// The keeper also notes the ends of these commands itself. They run, or operators end them, whether or not a relay and a
// sweep are there to do that, and an ended command must not come back.
type Keeper struct {
	view   *View
	db     readcommitted.DB
	schema outbox.Schema

	mu     sync.Mutex
	copies map[string]bool // by command id: whether the row says that the command has ended
}

const (
	endsInterval = time.Second // these checks read only memory
	copyInterval = 30 * time.Second
	// copyAfter spares the copy for most commands of [Commands.Enqueue], which end sooner.
	copyAfter   = time.Minute
	keepTimeout = 2 * time.Second
)

var errDatabase = errors.New("command: copy to Postgres")

// insertCopy replaces the copy of an earlier command with the same key, which is older than this command.
const insertCopy = `
insert into {{schema}}.outbox as o (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, headers, trace_id, max_retries,
	status, published_at, settled_at, command_ended)
values ($1, '` + BridgeConsumer + `', '` + BridgeType + `', $2, $3, $4, '` + mesh.DefaultContentType + `',
	jsonb_strip_nulls(jsonb_build_object('` + wire.CommandCopy + `', 'true', '` + tenant.Header + `', nullif($5::text, ''))), $6, $7,
	'dispatched', now(), now(), false)
on conflict (id) do update set (aggregate_type, aggregate_id, payload, content_type, headers, trace_id, settled_at, command_ended) =
	(excluded.aggregate_type, excluded.aggregate_id, excluded.payload, excluded.content_type, excluded.headers, excluded.trace_id, now(), false)
where o.command_ended and o.headers ? '` + wire.CommandCopy + `' and o.settled_at < $8`

// Keep copies a command, unless it has ended or has a row. It returns the revision of the command's document, which it
// changes, or 0 if it has changed nothing. If it fails, Run tries again.
func (k *Keeper) Keep(ctx context.Context, id string) (revision uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, keepTimeout)
	defer cancel()
	cmd, _, err := k.view.store.get(ctx, id)
	if err != nil || cmd.settled() || len(cmd.Outboxes) > 0 {
		return 0, err
	}
	own, err := operator.Schema(k.schema).Sources(ctx, k.db)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errDatabase, err)
	}
	if own.Source == "" { // a copy of a database, or an outbox that has never had a relay
		return 0, nil
	}
	data, err := json.Marshal(cmd.asWritten())
	if err != nil {
		return 0, fmt.Errorf("command: encode: %w", err)
	}
	k.watch(id, false) // first, because the insert may succeed and still return an error
	_, err = k.db.Exec(ctx, k.schema.SQL(insertCopy), id, cmd.AggregateType, cmd.AggregateID, data, tenant.Of(cmd.Headers), cmd.TraceID, bridgeRetries,
		cmd.CreatedAt.Add(-clockskew.Processes))
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errDatabase, err)
	}
	return k.view.store.addOutbox(ctx, id, own.Source)
}

// asWritten returns the command without its status and history.
func (c *Command) asWritten() Command {
	return Command{
		ID: c.ID, Consumer: c.Consumer, Type: c.Type, AggregateType: c.AggregateType, AggregateID: c.AggregateID,
		IdempotencyKey: c.IdempotencyKey, Payload: c.Payload, ContentType: c.ContentType, Headers: c.Headers,
		TraceID: c.TraceID, TraceParent: c.TraceParent, TraceState: c.TraceState, MaxRetries: c.MaxRetries,
		MaxRetriesGiven: c.MaxRetriesGiven, NotBefore: c.NotBefore,
	}
}

// addOutbox lets the sweeps report to an outbox, and tells other keepers that the command has a row. It returns 0 if the
// document has changed in any other way meanwhile.
func (s store) addOutbox(ctx context.Context, id, source string) (uint64, error) {
	for range 10 {
		cmd, revision, err := s.get(ctx, id)
		if err != nil || cmd.Digest != "" || slices.Contains(cmd.Outboxes, source) {
			return 0, err
		}
		untouched := cmd.Epoch == 0
		cmd.Outboxes = append(cmd.Outboxes, source)
		revision, err = s.put(ctx, cmd, revision)
		if errors.Is(err, ErrConflict) {
			continue
		}
		if !untouched {
			revision = 0
		}
		return revision, err
	}
	return 0, fmt.Errorf("command: add an outbox to %s: %w", id, ErrConflict)
}

func (k *Keeper) watch(id string, ended bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.copies[id] = ended
}

// Run notes the ends of copied commands, and copies the commands that only NATS has, until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	loaded, warned := false, false
	var copiedAt time.Time
	for range retry.NowAndEvery(ctx, endsInterval) {
		var err error
		if !loaded {
			err = k.load(ctx)
			loaded = err == nil
		}
		viewed := !k.view.Freshness().AsOf.IsZero() // before that, every command seems to be gone
		if err == nil && viewed {
			err = k.noteEnds(ctx)
		}
		if err == nil && viewed && time.Since(copiedAt) >= copyInterval {
			copiedAt = time.Now()
			err = k.copyAll(ctx)
		}
		failing := errors.Is(err, errDatabase) && ctx.Err() == nil // other components report NATS's errors
		if failing && !warned {
			pgoutage.Retry(k.view.log, k.db.Pool, err).Msg("cannot copy commands to Postgres; retrying")
		}
		warned = failing
	}
	return nil
}

const selectCopies = `
select id::text, command_ended from {{schema}}.outbox
where consumer = '` + BridgeConsumer + `' and headers ? '` + wire.CommandCopy + `' and (not command_ended or command_ended and headers ? 'command-expires')`

// load finds the copies of unfinished and skipped commands.
func (k *Keeper) load(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	rows, err := k.db.Query(ctx, k.schema.SQL(selectCopies))
	if err == nil {
		var id string
		var ended bool
		_, err = pgx.ForEachRow(rows, []any{&id, &ended}, func() error {
			k.watch(id, ended)
			return nil
		})
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errDatabase, err)
	}
	return nil
}

// updateCopy sets what the relay sets for a report. The header keeps the row of a skipped command, which can be replayed.
const updateCopy = `
update {{schema}}.outbox
set command_ended = $2, headers = headers - 'command-expires' || jsonb_strip_nulls(jsonb_build_object('command-expires', nullif($3::text, '')))
where id = $1 and headers ? '` + wire.CommandCopy + `'`

func (k *Keeper) noteEnds(ctx context.Context) error {
	k.mu.Lock()
	copies := maps.Clone(k.copies)
	k.mu.Unlock()
	for id, ended := range copies {
		status, expires := k.view.statusOf(id)
		settled := status == StatusSucceeded || status == StatusSkipped
		if status != "" && settled != ended {
			until := ""
			if status == StatusSkipped {
				until = expires.UTC().Format(time.RFC3339)
			}
			writing, cancel := context.WithTimeout(ctx, keepTimeout)
			_, err := k.db.Exec(writing, k.schema.SQL(updateCopy), id, settled, until)
			cancel()
			if err != nil {
				return fmt.Errorf("%w: %w", errDatabase, err)
			}
			k.watch(id, settled)
		}
		if status == StatusSucceeded || status == "" && ended {
			k.mu.Lock()
			delete(k.copies, id)
			k.mu.Unlock()
		}
	}
	return nil
}

func (k *Keeper) copyAll(ctx context.Context) error {
	for _, id := range k.view.withoutRow(now(k.view.store.m).Add(-copyAfter)) {
		if _, err := k.Keep(ctx, id); errors.Is(err, errDatabase) || ctx.Err() != nil {
			return err
		}
	}
	return nil
}

// statusOf returns "" for a command that the view lacks.
func (v *View) statusOf(id string) (status string, expires time.Time) {
	l := v.rlockSorted()
	defer v.mu.RUnlock()
	c := l.byID[id]
	if c == nil {
		c = l.trimmedEntry(id)
	}
	if c == nil {
		return "", time.Time{}
	}
	return c.Status, c.ExpiresAt
}

// withoutRow returns the ids of the unfinished commands from before a time that name no outbox.
func (v *View) withoutRow(before time.Time) (ids []string) {
	l := v.rlockSorted()
	defer v.mu.RUnlock()
	for _, c := range l.order {
		if !c.hasOutbox && !c.settled() && c.CreatedAt.Before(before) {
			ids = append(ids, c.ID)
		}
	}
	return ids
}
