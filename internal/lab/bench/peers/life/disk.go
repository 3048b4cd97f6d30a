package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"
)

// compareDisk measures the space that each contender's handled events take.
func compareDisk(ctx context.Context, s settings) ([]result, error) {
	if s.turnovers > 0 {
		return measureEach(ctx, s, "disk", s.disk, (*measurement).turnover)
	}
	return measureEach(ctx, s, "disk", s.disk, (*measurement).growth)
}

// growth vacuums after each second of load, so that new rows reuse the space of dead ones, as they do in a table that
// autovacuum has kept for days. The first second uses up what the warm-up has left free, and does not count.
func (m *measurement) growth(ctx context.Context) (result, error) {
	if _, err := m.on.library.Exec(ctx, `create extension pg_freespacemap`); err != nil {
		return result{}, fmt.Errorf("create the extension pg_freespacemap: %w", err)
	}
	if _, err := m.vacuumed(ctx); err != nil {
		return result{}, err
	}
	_, before, err := m.growForASecond(ctx)
	if err != nil {
		return result{}, err
	}
	uncounted := m.load.written
	var seconds []result
	var now space
	for m.load.written-uncounted < m.events {
		var r result
		r, now, err = m.growForASecond(ctx)
		if err != nil {
			return result{}, err
		}
		seconds = append(seconds, r)
	}
	r := medians(seconds)
	r.Events = m.load.written - uncounted
	events := int64(r.Events)
	r.Tables = (now.tables - before.tables) / events
	r.Inbox = (now.inbox - before.inbox) / events
	r.Streams = (now.streams - before.streams) / events
	return r, nil
}

func (m *measurement) growForASecond(ctx context.Context) (result, space, error) {
	r, err := m.tryToHold(ctx, m.entry.rate, time.Second, false)
	if err != nil {
		return result{}, space{}, err
	}
	used, err := m.vacuumed(ctx)
	return r, used, err
}

// vacuumed returns the space in use once all events are settled, and the tables are vacuumed.
func (m *measurement) vacuumed(ctx context.Context) (space, error) {
	if err := m.awaitSettled(ctx); err != nil {
		return space{}, err
	}
	if _, err := m.on.library.Exec(ctx, `vacuum (index_cleanup on)`); err != nil {
		return space{}, fmt.Errorf("vacuum: %w", err)
	}
	return m.on.stored(ctx)
}

// awaitSettled waits until the library has recorded every success.
func (m *measurement) awaitSettled(ctx context.Context) error {
	for {
		var waiting bool
		if err := m.on.library.QueryRow(ctx, m.contender.unsettled).Scan(&waiting); err != nil || !waiting {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// space is the bytes of a contender's tables with their indexes, of the inbox among them, and of the files of NATS.
type space struct{ tables, inbox, streams int64 }

// Postgres extends a contended table by up to 4 MB at once. Such empty pages would distort a short run, so they do not count.
const selectTableBytes = `
with tables as (
	select c.relname, pg_total_relation_size(c.oid) - 8192 * (
		select count(*)
		from unnest(array[c.oid, nullif(c.reltoastrelid, 0)]) heap, pg_freespace(heap::regclass)
		where avail >= 8160) as bytes
	from pg_stat_user_tables t join pg_class c on c.oid = t.relid
	where t.schemaname <> 'shop' and c.relkind = 'r')
select coalesce(sum(bytes), 0)::bigint, coalesce(sum(bytes) filter (where relname = 'inbox'), 0)::bigint from tables`

func (on *servers) stored(ctx context.Context) (s space, err error) {
	if err := on.library.QueryRow(ctx, selectTableBytes).Scan(&s.tables, &s.inbox); err != nil {
		return s, fmt.Errorf("read the size of the tables: %w", err)
	}
	err = filepath.WalkDir(filepath.Join(on.dir, "nats"), func(_ string, file fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil && !file.IsDir() {
			if info, err = file.Info(); err == nil {
				s.streams += info.Size()
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // NATS has just removed the file, or there is no NATS
			return nil
		}
		return err
	})
	return s, err
}
