package inbox

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"sync"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/compat"
	"jetmesh/internal/identity"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// A Note records that a subscription has handled an event.
type Note struct {
	Schema       store.Schema
	Subscription string
	Event        *mesh.Event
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

func (n Note) keysToTry() []string {
	if compat.SharedKey.Old() {
		return []string{Key(n.Event)}
	}
	return Keys(n.Event)
}

func (n Note) args(key string) []any {
	return []any{n.Subscription, n.Event.Consumer, n.Event.Type, key, n.Event.ID, Aggregate(n.Event)}
}

const (
	// commitsDurably is a condition that is always true. Postgres sets it up faster than a WITH query.
	commitsDurably = `(` + readcommitted.DurableCommitSQL + `) is distinct from ''`
	// insertNote blocks while another open transaction has recorded the same action.
	insertNote = `
insert into {{schema}}.inbox (subscription, consumer, event_type, key, event_id, aggregate) select $1, $2, $3, $4, $5::uuid, $6::text::bigint where ` + commitsDurably + `
on conflict do nothing`
	selectHome = `select {{schema}}.home(), current_database()::text`
)

// InsertPgx inserts the note unless it exists, and returns the inbox's name, or "" if tx hides its connection. It asks
// for the name once per connection, because a pool may outlive a move of its database.
func (n Note) InsertPgx(ctx context.Context, tx pgx.Tx) (first bool, inbox string, err error) {
	for _, key := range n.keysToTry() {
		tag, err := tx.Exec(ctx, n.Schema.SQL(insertNote), n.args(key)...)
		if err != nil {
			return false, "", err
		}
		first = tag.RowsAffected() > 0
		if first {
			break
		}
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
	return first, inbox, nil
}

// xidSQL is the id of the transaction that has inserted the rows of noted, or empty if there are none.
const xidSQL = `coalesce((select xid::text from noted limit 1), '')`

const insertNoteAndFingerprint = `with noted as (` + insertNote + ` returning pg_current_xact_id() as xid)
select ` + xidSQL + `, ` + identity.FingerprintSQL

// homes maps a schema and a fingerprint to the database's identity. It gains an entry at each restart of Postgres.
var homes sync.Map

// InsertSQL is [Note.InsertPgx] for database/sql. It returns the id of tx if the note is new, and otherwise "".
func (n Note) InsertSQL(ctx context.Context, tx anydriver.SQL) (xid, inbox string, err error) {
	var fingerprint string
	for _, key := range n.keysToTry() {
		if err := anydriver.QueryRow(ctx, tx, n.Schema.SQL(insertNoteAndFingerprint), n.args(key), &xid, &fingerprint); err != nil {
			return "", "", err
		}
		if xid != "" {
			break
		}
	}
	if inbox, err = n.inboxName(ctx, tx, fingerprint); err != nil {
		return "", "", err
	}
	return xid, inbox, nil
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
	if _, err := tx.Exec(ctx, `savepoint jetmesh_home`); err != nil {
		return "", false, err
	}
	end := `release savepoint jetmesh_home`
	var database string
	failure := anydriver.QueryRow(ctx, tx, n.Schema.SQL(selectHome), nil, &home, &database)
	if failure != nil {
		end = `rollback to savepoint jetmesh_home`
	} else {
		names.Store(identity.InboxName(n.Schema, home), database+"."+string(n.Schema))
	}
	_, err = tx.Exec(ctx, end)
	return home, failure == nil || store.SQLState(failure) == pgerrcode.InsufficientPrivilege, err
}
