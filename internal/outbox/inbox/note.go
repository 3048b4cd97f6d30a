package inbox

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/identity"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// A Note records that a subscription has handled an event.
type Note struct {
	Schema       store.Schema
	Subscription string
	Event        *mesh.Event

	byID   bool // the event runs despite its key's note, so its own note has its id
	second bool // it has the second of its [Keys]
}

// noteOf returns the note of the event whose handler got ctx.
func noteOf(ctx context.Context, schema store.Schema, subscription string, e *mesh.Event) Note {
	return Note{Schema: schema, Subscription: subscription, Event: e, byID: e.IdempotencyKey != "" && handlerdb.RunsDespiteNote(ctx)}
}

// Key returns the idempotency key, or else the event's id prefixed with "#", which no key contains. The prefix is
// needed because one event's key is often the id of the event that caused it.
func Key(e *mesh.Event) string {
	if e.IdempotencyKey != "" {
		return e.IdempotencyKey
	}
	return "#" + e.ID
}

// Aggregate returns a digest of the event's aggregate, which the note stores in place of its type and id. Two tenants
// may use one id, so its lower half is of the tenant. That half is 0 without a tenant, and then matches any.
func Aggregate(e *mesh.Event) string {
	half := func(text string) int64 {
		sum := sha256.Sum256([]byte(text))
		return int64(binary.BigEndian.Uint32(sum[:]))
	}
	digest := half(e.AggregateType+"\x00"+e.AggregateID) << 32
	if name := tenant.Of(e.Headers); name != "" {
		digest |= half(name)
	}
	return strconv.FormatInt(digest, 10)
}

// Keys returns the keys that an event's note may have. The second is for a key or id that another aggregate has
// taken; see the trigger second_note.
func Keys(e *mesh.Event) []string { return []string{Key(e), Key(e) + "#" + Aggregate(e)} }

func (n Note) key() string {
	if n.byID {
		return "#" + n.Event.ID
	}
	return Key(n.Event)
}

func (n Note) storedKey() string {
	if n.second {
		return Keys(n.Event)[1]
	}
	return n.key()
}

// insertEither inserts a note under its first key, or else under its second, and changes n to say which.
func insertEither[Tx any](ctx context.Context, t Transaction[Tx], n *Note) (first bool, inbox string, err error) {
	n.second = false
	first, inbox, err = t.Insert(ctx, *n)
	if err != nil || first || n.byID {
		return first, inbox, err
	}
	n.second = true
	first, inbox, err = t.Insert(ctx, *n)
	n.second = first
	return first, inbox, err
}

// digest is "" for a note that no other event can have.
func (n Note) digest() string {
	if n.byID || n.Event.IdempotencyKey == "" {
		return ""
	}
	return strconv.FormatInt(int64(action.DigestOf(n.Event)), 10)
}

func (n Note) args(ctx context.Context) []any {
	return []any{n.Subscription, n.Event.Consumer, n.Event.Type, n.storedKey(), n.Event.ID, Aggregate(n.Event), n.digest(), idleLimit(ctx)}
}

// idleMargin is the time beyond its Timeout that a handler has to end its transaction.
const idleMargin = 10 * time.Second

// idleLimit returns how long the transaction of the handler that got ctx may be idle, as a setting of Postgres. If the
// handler's machine dies, no close reaches Postgres, and only this limit frees the notes in time.
func idleLimit(ctx context.Context) string {
	milliseconds := int64(math.MaxInt32) // the most that Postgres takes
	if deadline, ok := ctx.Deadline(); ok {
		milliseconds = min(milliseconds, (max(time.Until(deadline), 0) + idleMargin).Milliseconds())
	}
	return strconv.FormatInt(milliseconds, 10) + "ms"
}

const (
	// preparesTransaction is a condition that is true or fails. Postgres sets it up faster than a WITH query. It makes the
	// commit durable, applies the [idleLimit] $8 unless the database has a lower one, and fails during a restore.
	preparesTransaction = `(` + readcommitted.DurableCommitSQL + `) is distinct from '' and ` + readcommitted.KeepsAlive + `
	and (case when current_setting('idle_in_transaction_session_timeout')::interval not between '1ms' and $8::text::interval
		then set_config('idle_in_transaction_session_timeout', $8::text, true) end) is distinct from ''
	and {{schema}}.check_inbox()`
	// insertNote blocks while another open transaction has recorded the same action.
	insertNote = `
insert into {{schema}}.inbox (subscription, consumer, event_type, key, event_id, aggregate, digest)
select $1, $2, $3, $4, $5::uuid, $6::text::bigint, nullif($7::text, '')::bigint where ` + preparesTransaction + `
on conflict do nothing`
	selectHome = `select {{schema}}.home(), current_database()::text`
)

// InsertPgx inserts the note unless it exists, and returns the inbox's name, or "" if tx hides its connection. It asks
// for the name once per connection, because a pool may outlive a move of its database.
func (n Note) InsertPgx(ctx context.Context, tx pgx.Tx) (first bool, inbox string, err error) {
	tag, err := tx.Exec(ctx, n.Schema.SQL(insertNote), n.args(ctx)...)
	if err != nil {
		return false, "", err
	}
	if conn := tx.Conn(); conn != nil {
		const key = "jetmesh.home"
		data := conn.PgConn().CustomData()
		home, known := data[key].(string)
		if !known {
			if home, _, err = n.askHome(ctx, anydriver.Pgx{DB: tx}); err != nil {
				return false, "", err
			}
			data[key] = home
		}
		inbox = identity.InboxName(n.Schema, home)
	}
	return tag.RowsAffected() > 0, inbox, nil
}

// An Insertion is what Postgres answers to an insert of notes, for a driver that keeps no data with its connections.
type Insertion struct {
	xid         string // the transaction's id; "" if no note was new
	fingerprint string
	backend     string // its process id
}

// insertionSQL has the columns of an [Insertion] of the rows of noted.
const insertionSQL = `coalesce((select xid::text from noted limit 1), ''), ` + identity.FingerprintSQL + `, pg_backend_pid()::text`

const insertNoteAndFingerprint = `with noted as (` + insertNote + ` returning pg_current_xact_id() as xid)
select ` + insertionSQL

// homes maps a schema and a fingerprint to the database's identity. It gains an entry at each restart of Postgres.
var homes sync.Map

// insertSQL is [Note.InsertPgx] for database/sql.
func (n Note) insertSQL(ctx context.Context, tx anydriver.SQL) (in Insertion, inbox string, err error) {
	if err := anydriver.QueryRow(ctx, tx, n.Schema.SQL(insertNoteAndFingerprint), n.args(ctx), &in.xid, &in.fingerprint, &in.backend); err != nil {
		return Insertion{}, "", err
	}
	if inbox, err = n.inboxName(ctx, tx, in.fingerprint); err != nil {
		return Insertion{}, "", err
	}
	return in, inbox, nil
}

// inboxName returns the name of the inbox in the database that has the fingerprint.
func (n Note) inboxName(ctx context.Context, tx anydriver.Conn, fingerprint string) (inbox string, err error) {
	key := [2]string{string(n.Schema), fingerprint}
	home, known := homes.Load(key)
	if !known {
		var lasting bool
		if home, lasting, err = n.askHome(ctx, tx); err != nil {
			return "", err
		}
		if lasting { // unlike a connection's data, the entry stays until Postgres restarts
			homes.Store(key, home)
		}
	}
	return identity.InboxName(n.Schema, home.(string)), nil
}

// names maps the name of each inbox that this process has met to its database.schema.
var names sync.Map

// askHome returns the database's identity, or "" if Postgres refuses to tell. It uses a savepoint, so that a user who
// may not call the function can still handle events. lasting is false after any other failure, such as a timeout.
func (n Note) askHome(ctx context.Context, tx anydriver.Conn) (home string, lasting bool, err error) {
	var database string
	failure, err := tryQuery(ctx, tx, n.Schema.SQL(selectHome), nil, &home, &database)
	if failure == nil {
		names.Store(identity.InboxName(n.Schema, home), database+"."+string(n.Schema))
	}
	return home, failure == nil || store.SQLState(failure) == pgerrcode.InsufficientPrivilege, err
}

// tryQuery scans a statement's row within a savepoint. After a failure the transaction is usable, unless broken is set too.
func tryQuery(ctx context.Context, tx anydriver.Conn, statement string, args []any, dest ...any) (failure, broken error) {
	if _, err := tx.Exec(ctx, `savepoint jetmesh_home`); err != nil {
		return err, err
	}
	end := `release savepoint jetmesh_home`
	failure = anydriver.QueryRow(ctx, tx, statement, args, dest...)
	if failure != nil {
		end = `rollback to savepoint jetmesh_home`
	}
	_, broken = tx.Exec(ctx, end)
	return failure, broken
}
