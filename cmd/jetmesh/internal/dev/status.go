package dev

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/retry"
	"jetmesh/outbox"
)

// statusCounts are the status line's numbers: events sent since the start, and the outbox's backlog.
type statusCounts struct {
	published       int64
	pending, failed rowCount
	terminal        bool
}

// backlog formats the unfinished events. A pipe gets the words that scripts match.
func (f statusCounts) backlog() string {
	if f.terminal {
		return fmt.Sprintf("waiting %s  failing %s", f.pending, f.failed)
	}
	return fmt.Sprintf("pending %s  failed %s", f.pending, f.failed)
}

// A rowCount is a number of outbox rows. Counting stops at maxCountedRows.
type rowCount int64

const maxCountedRows = 5000

func (n rowCount) String() string {
	if n >= maxCountedRows {
		return fmt.Sprintf("%d+", maxCountedRows)
	}
	return fmt.Sprint(int64(n))
}

const (
	settleTime = 3 * time.Second // how long the counts may still change after an activity
	// quietInterval is the time between counts without activity. The relay's figures do not show an event that nobody
	// takes, or an operator's skip.
	quietInterval = 15 * time.Second
)

// An activity changes whenever the relay or the example does something.
type activity struct {
	relay   outbox.RelayStats
	example int64
}

// updateStatus refreshes the status line until ctx ends: every second while there is activity, and seldom otherwise.
func (d *dev) updateStatus(ctx context.Context) error {
	var last activity
	var activeAt, readAt time.Time
	var line string
	for range retry.Every(ctx, time.Second) {
		if now := (activity{d.relay.Stats(), d.example.activity()}); now != last {
			last = now
			activeAt = time.Now()
		}
		if time.Since(activeAt) < settleTime || time.Since(readAt) >= quietInterval {
			fresh, err := d.statusLine(ctx)
			if err != nil {
				if ctx.Err() == nil {
					d.log.Debug().Err(err).Msg("figures could not be read")
				}
				continue
			}
			line = fresh
			readAt = time.Now()
		}
		d.screen.show(line) // also if it is unchanged: without a terminal, the screen may have put it off
	}
	return nil
}

// printFinalStatus prints the status line once more at shutdown, if the database is still reachable.
func (d *dev) printFinalStatus(ctx context.Context) {
	if line, err := d.statusLine(ctx); err == nil {
		fmt.Fprintln(d.screen, line)
	}
}

func (d *dev) statusLine(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	f := statusCounts{published: d.relay.Stats().Published, terminal: d.screen.terminal}
	// An unfinished row either has a tracked_status, or is at or above relay_low, which trails the relay
	// by a few seconds. Each index scan has a limit, so the query stays cheap in an outbox of any size.
	query := strings.ReplaceAll(`
		select
			(select count(*) from (select from {{schema}}.outbox where tracked_status = 'failed' limit $1) failed),
			(select count(*) from (select from {{schema}}.outbox where tracked_status in ('pending', 'dispatching') limit $1) waiting) +
			(select count(*) from (
				select status, tracked_status from {{schema}}.outbox where seq >= (select relay_low from {{schema}}.meta) order by seq desc limit $1
			) latest where status in ('pending', 'dispatching') and tracked_status is null)`, "{{schema}}", pgx.Identifier{d.Schema}.Sanitize())
	err := pooler.WithoutPing(ctx, func(ctx context.Context) error {
		return d.pool.QueryRow(ctx, query, maxCountedRows).Scan(&f.failed, &f.pending)
	})
	if err != nil {
		return "", err
	}
	return d.example.statusLine(ctx, f)
}
