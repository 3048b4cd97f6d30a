package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"
)

// compareDisk measures the space that each contender's handled events take after a vacuum.
func compareDisk(ctx context.Context, s settings) ([]result, error) {
	return measureEach(ctx, s, "disk", s.disk, func(m *measurement, ctx context.Context) (result, error) {
		r, err := m.tryToHold(ctx, m.entry.rate, s.length, false)
		if err != nil {
			return r, err
		}
		if err := m.awaitSettled(ctx); err != nil {
			return r, err
		}
		if _, err := m.on.library.Exec(ctx, `vacuum`); err != nil {
			return r, fmt.Errorf("vacuum: %w", err)
		}
		now, err := m.on.stored(ctx)
		if err != nil {
			return r, err
		}
		if time.Since(m.began) >= retention {
			return r, errors.New("some events may have been purged: lower -length or the rate")
		}
		events := int64(m.load.written)
		r.Tables = (now.tables - m.empty.tables) / events
		r.Inbox = (now.inbox - m.empty.inbox) / events
		r.Streams = (now.streams - m.empty.streams) / events
		return r, nil
	})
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
