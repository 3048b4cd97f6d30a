package relay

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"jetmesh/internal/pg/wal"
)

// A walPosition is the point in a database's history at which the relay took or renewed its lease.
type walPosition struct {
	Timeline string `json:"timeline"`
	WAL      string `json:"wal"` // an LSN in Postgres' text form
	// Lease is the end of the relay's lease at that moment. It reveals a restored backup even after the backup's WAL
	// has grown past the recorded position.
	Lease time.Time `json:"lease"`
	// Asked is when the relay asked for that lease, by the mesh's clock. A database that has the lease also has every
	// earlier commit. A stored position may lack it.
	Asked time.Time `json:"asked,omitzero"`
}

// follows reports whether p is on the same timeline as earlier, and not behind it.
func (p walPosition) follows(earlier walPosition) bool {
	return p.Timeline == earlier.Timeline && p.offset() >= earlier.offset()
}

func (p walPosition) offset() uint64 {
	high, low, _ := strings.Cut(p.WAL, "/")
	h, _ := strconv.ParseUint(high, 16, 32)
	l, _ := strconv.ParseUint(low, 16, 32)
	return h<<32 | l
}

// positionSQL reads and compares a walPosition on one kind of server.
type positionSQL struct {
	columns string // the timeline and the LSN; the WAL up to that LSN is on disk once the statement has committed
	follows string // the condition that the database follows the timeline $3 and the LSN $4
}

func newPositionSQL(timeline, lsn string) positionSQL {
	return positionSQL{columns: timeline + ", " + lsn + "::text", follows: "(" + timeline + " = $3 and " + lsn + " >= $4::text::pg_lsn)"}
}

var (
	byWAL = newPositionSQL(`left(pg_walfile_name(pg_current_wal_lsn()), 8)`, `pg_current_wal_lsn()`)
	// byStartTime serves without the WAL functions. A running server loses no durable commit, so each start of a server
	// counts as a timeline.
	byStartTime = newPositionSQL(`('started ' || (extract(epoch from pg_postmaster_start_time()) * 1000000)::bigint)`, `'0/0'::pg_lsn`)
)

// choosePositionSQL asks the server whether it offers the WAL functions.
func (r *Relay) choosePositionSQL(ctx context.Context) (positionSQL, error) {
	_, err := r.db.Exec(ctx, wal.Probe)
	if wal.Refused(err) {
		r.log.Info().AnErr("refusal", err).Msg("Postgres hides its WAL position: the relay treats each restart as a failover")
		return byStartTime, nil
	}
	if err != nil {
		return positionSQL{}, fmt.Errorf("ask for the WAL position: %w", err)
	}
	return byWAL, nil
}
