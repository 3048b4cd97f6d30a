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
	return measureEach(ctx, s, "disk", s.disk, (*measurement).growth)
}

// growth vacuums after each second of load, so that new rows reuse the space of dead ones, as they do in a table that
// autovacuum has kept for days. The first second uses up what the warm-up has left free, and does not count.
func (m *measurement) growth(ctx context.Context) (r result, err error) {
	before, err := m.vacuumed(ctx)
	if err != nil {
		return r, err
	}
	var now space
	var uncounted int
	for second := range 1 + int(m.length.Seconds()) {
		if r, err = m.tryToHold(ctx, m.entry.rate, time.Second, false); err != nil {
			return r, err
		}
		if now, err = m.vacuumed(ctx); err != nil {
			return r, err
		}
		if second == 0 {
			before = now
			uncounted = m.load.written
		}
	}
	if time.Since(m.began) >= retention {
		return r, errors.New("some events may have been purged: lower -length or the rate")
	}
	events := int64(m.load.written - uncounted)
	r.Tables = (now.tables - before.tables) / events
	r.Inbox = (now.inbox - before.inbox) / events
	r.Streams = (now.streams - before.streams) / events
	return r, nil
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

const selectTableBytes = `
select coalesce(sum(pg_total_relation_size(relid)), 0)::bigint, coalesce(sum(pg_total_relation_size(relid)) filter (where relname = 'inbox'), 0)::bigint
from pg_stat_user_tables where schemaname <> 'shop'`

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
