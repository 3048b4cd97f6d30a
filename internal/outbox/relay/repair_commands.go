package relay

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
)

// expiresHeader is the header of a skipped command's row that says until when the command can be replayed. It has the
// time in UTC, as in RFC 3339. It is compared as text, because a cast would fail on a header that a writer has set.
const expiresHeader = `'command-expires'`

// noOpenCommand is the SQL condition that no unfinished or skipped compensation command needs the row. A command stops
// counting after a year.
const noOpenCommand = `(command_ended is null or status <> 'dispatched' or settled_at < now() - interval '1 year'
	or command_ended and coalesce(headers ->> ` + expiresHeader + `, '') collate "C" < to_char(now() at time zone 'utc', 'YYYY-MM-DD"T"HH24:MI:SS'))`

// updateCommands sets command_ended and expiresHeader. It writes only changes, because several processes report each
// command's end. An end without an expiry keeps the header, because a stored outcome may report a skip in that way.
const updateCommands = `
update {{schema}}.outbox o set command_ended = coalesce(u.ended, o.command_ended, false), headers = case
	when u.expires <> '' then o.headers || jsonb_build_object(` + expiresHeader + `, u.expires)
	when not u.ended then o.headers - ` + expiresHeader + `
	else o.headers end
from unnest($1::uuid[], $2::bool[], $3::text[]) as u (id, ended, expires)
where o.id = u.id and (o.command_ended is distinct from coalesce(u.ended, o.command_ended, false)
	or u.expires collate "C" > coalesce(o.headers ->> ` + expiresHeader + `, ''))`

// replayUnreported replays those of the events $1 that are compensation commands and have succeeded, but whose command
// state was never reported. NATS has then lost the report, and probably the command too. The replay makes the bridge,
// the handler that stores commands in the bucket, store the command again.
const replayUnreported = `
update {{schema}}.outbox o set ` + setReplayed + `
where o.id = any($1) and (o.consumer = '` + store.CommandsConsumer + `' and o.status = 'dispatched' and o.command_ended is null) is true`

const setReplayed = `status = 'pending', tracked_status = '` + store.TrackReplay + `', generation = generation + 1, attempt = 0, updated_at = now(), settled_at = null`

// commandColumns are the arguments of updateCommands, with one entry for each command.
type commandColumns struct {
	ids     []string
	ended   []*bool  // new command_ended; nil keeps the row's value, or sets false if it has none
	expires []string // new expiresHeader; "" for none
	at      map[string]int
}

func (c *commandColumns) add(o *wire.Outcome) {
	at, known := c.at[o.EventID]
	if !known {
		if c.at == nil {
			c.at = map[string]int{}
		}
		at = len(c.ids)
		c.at[o.EventID] = at
		c.ids = append(c.ids, o.EventID)
		c.ended = append(c.ended, nil)
		c.expires = append(c.expires, "")
	}
	if o.Command != wire.CommandMade {
		ended := o.Command == wire.CommandEnded
		c.ended[at] = &ended
	}
	switch {
	case o.Command == wire.CommandOpen:
		c.expires[at] = ""
	case !o.CommandExpires.IsZero():
		c.expires[at] = o.CommandExpires.UTC().Format(time.RFC3339)
	}
}

func (c *commandColumns) args() []any { return []any{store.UUIDs(c.ids), c.ended, c.expires} }

const (
	commandsInterval = 3 * time.Second // time between checks of the commands bucket
	commandsBatch    = 1000            // rows scanned per statement
)

// A commandsBucket is the bucket's state as recorded in table meta.
type commandsBucket struct {
	// name is the bucket's creation time and the source id. It changes when the bucket is recreated, and when the
	// outbox gets a new source id, which no stored command carries yet.
	name string
	// last is the bucket's last sequence. It goes down if the bucket loses its latest writes, as in a power cut.
	last int64
}

// A commandRestorer restores the commands that the bucket has lost.
type commandRestorer struct {
	*session
	known       *commandsBucket // the bucket's state as table meta records it; nil until read
	target      string          // name of the bucket being restored; "" if no restore is running
	cursor      int64           // last seq that the restore has scanned, so that it resumes after an error
	firstPassAt time.Time       // when the restore finished its first pass
}

// commandsLoop checks the commands bucket for data loss until ctx ends.
func (k *commandRestorer) commandsLoop(ctx context.Context) error {
	for range retry.NowAndEvery(ctx, commandsInterval) {
		if err := k.restoreIfLost(ctx); err != nil && ctx.Err() == nil {
			k.logFault(zerolog.WarnLevel, err).Msg("cannot check the command bucket for lost commands, retrying")
		}
	}
	return nil
}

// continuedBy reports whether stream is the bucket that b describes, or a copy of it, and the outbox still has the
// source id that b recorded.
func (b commandsBucket) continuedBy(stream *jetstream.StreamInfo, sourceID string) bool {
	text, source, _ := strings.Cut(b.name, " ")
	created, err := time.Parse(time.RFC3339Nano, text)
	return err == nil && source == sourceID && natsconn.SameOrCopyOf(stream, created)
}

// restoreIfLost compares the bucket with its recorded state, and restores commands if the bucket has lost any.
func (k *commandRestorer) restoreIfLost(ctx context.Context) error {
	if k.known == nil {
		var b commandsBucket
		if err := k.db.QueryRow(ctx, k.cfg.Schema.SQL(`select coalesce(commands_bucket, ''), coalesce(commands_last, 0) from {{schema}}.meta`)).Scan(&b.name, &b.last); err != nil {
			return fmt.Errorf("read table meta: %w", err)
		}
		k.known = &b
	}
	stream, err := k.m.JetStream().Stream(ctx, kv.Stream(k.m.Names.CommandsBucket()))
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil // the bucket has not been created yet
	}
	if err != nil {
		return fmt.Errorf("look up bucket %s: %w", k.m.Names.CommandsBucket(), err)
	}
	info := stream.CachedInfo()
	is := commandsBucket{info.Created.UTC().Format(time.RFC3339Nano) + " " + k.sourceID, int64(info.State.LastSeq)}
	if is == *k.known {
		return nil
	}
	if k.target != "" || is.last < k.known.last || k.known.name != "" && !k.known.continuedBy(info, k.sourceID) {
		if k.target != is.name {
			k.target = is.name
			k.cursor = 0
			k.firstPassAt = time.Time{}
		}
		if !k.firstPassAt.IsZero() && time.Since(k.firstPassAt) < k.tuning.LateCommandWindow {
			return nil
		}
		if err := k.restore(ctx); err != nil {
			return err
		}
		if k.firstPassAt.IsZero() { // plan a second pass, for commands that are reported late
			k.firstPassAt = time.Now()
			k.cursor = 0
			return nil
		}
	}
	batch := k.lease.fenced(3 * time.Second)
	batch.Queue(k.cfg.Schema.SQL(`update {{schema}}.meta set commands_bucket = $1, commands_last = $2`), is.name, is.last)
	if err := k.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("record the state of the command bucket: %w", err)
	}
	k.known = &is
	k.target = ""
	return nil
}

// The reasons for a forced restore, as stored in meta.commands_last.
const (
	afterLoss int64 = math.MaxInt64
	inDoubt         = afterLoss - 1 // no loss is known, so the restore is not worth a warning
)

// recheckCommands forces a restore if the database may lack a report that a command has ended. Such a report is an
// outcome, so the outcomes durable tells whether the relay may have applied one in a lost commit.
func (r *recovery) recheckCommands(ctx context.Context, d *doubt, outcomes *jetstream.ConsumerInfo) error {
	switch {
	case d.lost:
		return r.scheduleCommandRestore(ctx, afterLoss)
	case d.safeUntil.IsZero() || d.worked(outcomes):
		return r.scheduleCommandRestore(ctx, inDoubt)
	}
	return nil
}

// scheduleCommandRestore forces a restore of the commands, for losses that the bucket's recorded state cannot reveal. A
// database that has lost transactions may lack reports that commands have ended. NATS may also lose its store before
// any relay has recorded the bucket's state. The method records a last sequence that is higher than any real one, so
// the bucket appears to have lost writes. The request is thus stored in table meta, and survives a crash.
func (s *session) scheduleCommandRestore(ctx context.Context, reason int64) error {
	batch := s.lease.fenced(3 * time.Second)
	batch.Queue(s.cfg.Schema.SQL(`update {{schema}}.meta set commands_last = greatest(commands_last, $1)`), reason)
	if err := s.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("schedule the restore of commands: %w", err)
	}
	return nil
}

// restoreCommands makes the dispatched rows of unfinished commands pending again, as replays that go to the bridge
// alone. The bridge leaves commands that are still in the bucket unchanged.
const restoreCommands = `
with looked as materialized (
	select seq, status = 'dispatched' and command_ended is false as lost from {{schema}}.outbox
	where consumer between '` + store.CommandsConsumer + `' and '` + store.CommandsConsumer + `' and seq > $1 order by consumer, seq limit $2::int -- by the index outbox_consumer
),
back as (
	update {{schema}}.outbox o set ` + setReplayed + `
	where o.seq = any(array(select seq from looked where lost)) and o.status = 'dispatched' and o.command_ended is false
	returning 1
)
select coalesce(max(seq), $1), count(*) = $2::int, (select count(*) from back) from looked`

// restore has the events of all unfinished compensation commands republished, so that their handler stores the commands
// again. After an error, the next call resumes at cursor.
func (k *commandRestorer) restore(ctx context.Context) error {
	var total int64
	defer func() {
		k.stats.republished.Add(total)
		switch {
		case total == 0:
		case k.known.last == inDoubt:
			k.log.Info().Int64("commands", total).Msg("Postgres has switched over or restarted: checking unfinished commands")
		default:
			k.log.Warn().Int64("commands", total).Msg("the command bucket was recreated or lost its latest writes: restoring unfinished commands")
		}
	}()
	for more := true; more; {
		began := time.Now()
		var next, back int64
		batch := k.lease.fenced(3 * time.Second)
		batch.Queue(k.cfg.Schema.SQL(restoreCommands), k.cursor, commandsBatch).QueryRow(func(row pgx.Row) error { return row.Scan(&next, &more, &back) })
		if err := k.lease.commit(ctx, batch); err != nil {
			return fmt.Errorf("restore commands: %w", err)
		}
		k.cursor = next
		total += back
		if back > 0 {
			k.wake.signal()
		}
		if err := store.Throttle(ctx, time.Since(began)); err != nil {
			return err
		}
	}
	return nil
}
