package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// Storage holds the disk space that events take in Postgres. Settled rows are kept, so the outbox grows with each
// event.
type Storage struct {
	Bytes       float64 `json:"bytes_per_event" about:"at rest: the outbox and its indexes, when all was settled"`
	WALBytes    float64 `json:"wal_bytes_per_event" about:"of Postgres's log, images of pages included"`
	HOTShare    float64 `json:"hot_share" about:"of the outbox's updates, those that touched no index"`
	Updates     float64 `json:"updates_per_event" about:"of the outbox's rows"`
	DeadTuples  int64   `json:"dead_tuples" about:"of the outbox when all was settled, as Postgres reckons"`
	Autovacuums int64   `json:"autovacuums" about:"of the outbox meanwhile"`
	TableBytes  float64 `json:"table_bytes_per_event" about:"of the outbox, room for updates included"`
	IndexBytes  float64 `json:"index_bytes_per_event" about:"of all its indexes"`
	IndexBloat  float64 `json:"index_bloat" about:"size of its indexes over that of the same made anew"`
}

// outboxSize holds the sizes of the outbox table and its indexes, in bytes.
type outboxSize struct{ table, indexes int64 }

func (b *bench) size(ctx context.Context) (s outboxSize, err error) {
	err = b.pool.QueryRow(ctx, `select pg_table_size(t), pg_indexes_size(t) from (select $1::text::regclass as t) o`, b.table("outbox")).Scan(&s.table, &s.indexes)
	if err != nil {
		return outboxSize{}, fmt.Errorf("read the outbox's size: %w", err)
	}
	return s, nil
}

// storage fills in the sizes and statistics.
func (b *bench) storage(ctx context.Context, events int, s *Storage) error {
	before, err := b.size(ctx)
	if err != nil {
		return err
	}
	if err := b.statistics(ctx, events, s); err != nil {
		return err
	}
	s.TableBytes = round(float64(before.table)/float64(events), 0)
	s.IndexBytes = round(float64(before.indexes)/float64(events), 0)
	s.Bytes = s.TableBytes + s.IndexBytes
	b.logf("per event %.0f bytes of the table, %.0f of indexes, %.0f of the log", s.TableBytes, s.IndexBytes, s.WALBytes)
	return nil
}

// indexBloat rebuilds the indexes to compare their sizes.
func (b *bench) indexBloat(ctx context.Context, s *Storage) error {
	before, err := b.size(ctx)
	if err != nil {
		return err
	}
	if _, err := b.pool.Exec(ctx, `reindex table `+b.table("outbox")); err != nil {
		return fmt.Errorf("reindex: %w", err)
	}
	after, err := b.size(ctx)
	s.IndexBloat = round(float64(before.indexes)/float64(after.indexes), 3)
	return err
}

// statistics reads pg_stat_user_tables, waiting until it shows an insert and an update for each event. It closes the
// pools' connections first, because an idle session takes seconds to report its statistics.
func (b *bench) statistics(ctx context.Context, events int, s *Storage) error {
	b.pool.Reset()
	b.service.pool.Reset()
	return await(ctx, "Postgres's statistics", 100*time.Millisecond, func() (int, error) {
		var inserted, updated, hot int64
		err := b.pool.QueryRow(ctx, `select n_tup_ins, n_tup_upd, n_tup_hot_upd, n_dead_tup, autovacuum_count
			from pg_stat_user_tables where relid = $1::text::regclass`, b.table("outbox")).Scan(&inserted, &updated, &hot, &s.DeadTuples, &s.Autovacuums)
		if err != nil {
			return 0, fmt.Errorf("read Postgres's statistics: %w", err)
		}
		s.HOTShare = round(float64(hot)/float64(updated), 4)
		s.Updates = round(float64(updated)/float64(events), 3)
		return max(0, events-int(min(inserted, updated))), nil
	})
}

// walPosition returns the current WAL write position.
func (b *bench) walPosition(ctx context.Context) (lsn string, err error) {
	if err := b.pool.QueryRow(ctx, `select pg_current_wal_lsn()::text`).Scan(&lsn); err != nil {
		return "", fmt.Errorf("read the log's position: %w", err)
	}
	return lsn, nil
}

// walBytesSince returns how many bytes of WAL were written after lsn.
func (b *bench) walBytesSince(ctx context.Context, lsn string) (bytes float64, err error) {
	if err := b.pool.QueryRow(ctx, `select (pg_current_wal_lsn() - $1::text::pg_lsn)::float8`, lsn).Scan(&bytes); err != nil {
		return 0, fmt.Errorf("read the log's position: %w", err)
	}
	return bytes, nil
}

// now returns the current time by this process's clock and by the database's clock.
func (b *bench) now(ctx context.Context) (here, there time.Time, err error) {
	if err := b.pool.QueryRow(ctx, `select clock_timestamp()`).Scan(&there); err != nil {
		return here, there, fmt.Errorf("read the database's clock: %w", err)
	}
	return time.Now(), there, nil
}

// countByPart counts the rows written and the rows settled in each part of a schedule, by the database's clock. Index 0
// holds the counts from before the first part.
func (b *bench) countByPart(ctx context.Context, s schedule, began time.Time) (written, settled []int, err error) {
	rows, err := b.pool.Query(ctx, `
		select greatest(0, 1 + floor(extract(epoch from e.at - $1) / $2::float8))::int as part, sum(e.written)::int, sum(e.settled)::int
		from `+b.table("outbox")+` o, lateral (values (o.created_at, 1, 0), (o.settled_at, 0, 1)) as e (at, written, settled)
		where e.at is not null group by part`, began.Add(s.warmUp), s.part.Seconds())
	if err != nil {
		return nil, nil, fmt.Errorf("count rows: %w", err)
	}
	written = make([]int, s.parts+1)
	settled = make([]int, s.parts+1)
	var part, in, out, all int
	_, err = pgx.ForEachRow(rows, []any{&part, &in, &out}, func() error {
		all += out
		if part <= s.parts {
			written[part] += in
			settled[part] += out
		}
		return nil
	})
	if err != nil {
		return nil, nil, fmt.Errorf("count rows: %w", err)
	}
	if all != s.total() {
		return nil, nil, fmt.Errorf("%d rows are settled, of %d", all, s.total())
	}
	return written, settled, nil
}
