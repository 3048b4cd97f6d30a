package bulk

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// maxSkipSample bounds the events that a skipSample reads.
const maxSkipSample = 10_000

// A skipSample holds the seqs of the first events that a skip has selected.
type skipSample []int64

func (s *skipSample) add(c operator.Selected) {
	if len(*s) < maxSkipSample {
		*s = append(*s, c.Seq)
	}
}

const selectAnyCopy = `select exists (select from {{schema}}.outbox where seq = any($1) and headers ? '` + mesh.PublishedIDHeader + `')`

// notes warns if the skip takes published events, which stay in the topic log. It also warns if it cannot tell, since the
// job may have begun, and the request must not fail then.
func (s skipSample) notes(ctx context.Context, db *pgxpool.Pool, schema outbox.Schema) []string {
	var published bool
	if err := db.QueryRow(ctx, schema.SQL(selectAnyCopy), []int64(s)).Scan(&published); err == nil && !published {
		return nil
	}
	return []string{subview.NotWithdrawn}
}
