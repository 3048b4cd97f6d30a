package identity

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// ServerSetting is a setting of Postgres that identifies a server across restarts. `jetmesh dev` gives it on its own
// server's command line, where no copy of the data inherits it.
const ServerSetting = "jetmesh.server"

// PlaceSQL is a text that is equal only for the same names of database and schema, on one running server. A clone or a
// restored backup of that server has the same system identifier, but another start time.
const PlaceSQL = `concat_ws(' ', current_database(), '{{schema}}', split_part({{schema}}.home(), '/', 1),
	coalesce(nullif(current_setting('` + ServerSetting + `', true), ''), extract(epoch from pg_postmaster_start_time())::text))`

// A Recorded is what an outbox's latest relay has stored in NATS. A stored record may lack Schema, Place, Table and Holder.
type Recorded struct {
	Home, Schema string
	Place        string // see [PlaceSQL]
	Table        uint32 // the oid of table outbox
	Holder       string // of the relay's lease
	Epoch        int64
	LeaseEnd     time.Time // by the database's clock
}

// An oid survives a rename, so only a drop removes it.
const selectSucceeds = `
select $2::text = ` + PlaceSQL + ` and $1::uuid <> all (former_sources || original_sources || source_id)
	and case when $3::text = {{schema}}.home() then not exists (select from pg_class where oid = $4::bigint::oid)
		else not exists (select from pg_database where oid::text = split_part($3, '/', 2)) end
from {{schema}}.meta`

// Succeeds reports whether another outbox was provably dropped, and this one was created in its place. A copy of that
// outbox is no successor, because it may still adopt the source id.
func Succeeds(ctx context.Context, db Querier, s Schema, source string, other Recorded) (proven bool, err error) {
	rows, err := db.Query(ctx, s.SQL(selectSucceeds), source, other.Place, other.Home, int64(other.Table))
	if err == nil {
		proven, err = pgx.CollectOneRow(rows, pgx.RowTo[bool])
	}
	if err != nil {
		return false, fmt.Errorf("outbox: check whether outbox %s was dropped: %w", source, err)
	}
	return proven, nil
}
