package main

import (
	"context"
	"fmt"
	"time"
)

// A purgedTable has a row for each event or effect, until the time in its column has passed a retention.
type purgedTable struct{ name, column string }

// purgedTables lists each library's tables in the order in which it purges them.
var purgedTables = map[string][]purgedTable{
	"jetmesh": {{"mesh.outbox", "created_at"}, {"mesh.topic_event", "created_at"}, {"mesh.inbox", "handled_at"}},
	"river":   {{"river_job", "created_at"}},
}

// stepsKept makes each vacuum find 2 % of the rows dead. Autovacuum begins on jetmesh's tables at 1 %.
const stepsKept = 50

// turnover measures tables that have stopped growing. In each step it adds some events, deletes as many of the oldest, and
// vacuums. A retention would take a minute for each turnover.
func (m *measurement) turnover(ctx context.Context) (r result, err error) {
	db, tables := m.on.library, purgedTables[m.entry.library]
	if tables == nil {
		return r, fmt.Errorf("-turnovers cannot purge %s", m.entry.library)
	}
	if _, err := db.Exec(ctx, `create extension pg_freespacemap; create extension pgstattuple`); err != nil {
		return r, fmt.Errorf("create extensions: %w", err)
	}
	length := time.Duration(max(m.events/stepsKept, 1)) * time.Second / time.Duration(m.entry.rate)
	var ends []time.Time
	var written []int
	for step := range stepsKept * (1 + m.turnovers) {
		if _, err := m.load.run(ctx, m.entry.rate, length, false); err != nil {
			return r, err
		}
		if err := m.awaitSettled(ctx); err != nil {
			return r, err
		}
		ends = append(ends, time.Now())
		written = append(written, m.load.written)
		var before time.Time
		if step >= stepsKept {
			before = ends[step-stepsKept]
			r.Events = m.load.written - written[step-stepsKept]
		}
		for _, t := range tables {
			if _, err := db.Exec(ctx, `delete from `+t.name+` where `+t.column+` < $1`, before); err != nil {
				return r, fmt.Errorf("purge %s: %w", t.name, err)
			}
			if _, err := db.Exec(ctx, `vacuum (index_cleanup on) `+t.name); err != nil {
				return r, fmt.Errorf("vacuum %s: %w", t.name, err)
			}
		}
	}
	r.Name = m.entry.name
	r.Rate = m.entry.rate
	for _, t := range tables {
		var bytes int64
		if err := db.QueryRow(ctx, selectFileBytes, t.name).Scan(&bytes); err != nil {
			return r, fmt.Errorf("read the size of %s: %w", t.name, err)
		}
		r.Tables += bytes / int64(r.Events)
		if t.name == "mesh.inbox" {
			r.Inbox = bytes / int64(r.Events)
		}
	}
	return r, nil
}

// selectFileBytes adds up the pages of a table, its TOAST table and their indexes. Like selectTableBytes, it leaves out
// empty pages. A small index has many of those, because each waits for further vacuums before it is used again.
const selectFileBytes = `
select sum(pg_relation_size(heap) - 8192 * (select count(*) from pg_freespace(heap::regclass) where avail >= 8160)
	+ (select sum(case amname when 'btree' then 8192 * (select leaf_pages + internal_pages from pgstatindex(i.oid::regclass)) else pg_relation_size(i.oid) end)
		from pg_index join pg_class i on i.oid = indexrelid join pg_am am on am.oid = i.relam where indrelid = heap))::bigint
from pg_class, unnest(array[oid, nullif(reltoastrelid, 0)]) heap where oid = $1::regclass`
