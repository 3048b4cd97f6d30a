package relay

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/outbox/line"
	"jetmesh/internal/retry"
)

const (
	firstCopyPause = 5 * time.Millisecond
	maxPlacedLines = 1000 // in one statement
)

// noteHeld is for a row that its writer has held, because it waits for the copy of a published event.
func (l *lines) noteHeld() {
	l.mu.Lock()
	l.heldAt = time.Now()
	l.mu.Unlock()
	l.deals.Add(2)
	l.wake.topics.Notify()
	l.wakeCopies.Send()
}

// awaitCopies holds the written events of new ordered consumers that follow a published event. Writers do so from now on.
func (l *lines) awaitCopies(ctx context.Context, consumers []string) error {
	consumers = slices.DeleteFunc(consumers, func(consumer string) bool { return !l.wake.topics.HasTopics(consumer) })
	if len(consumers) == 0 {
		return nil
	}
	batch := l.lease.fenced(3 * time.Second)
	batch.Queue(forceIndexScans)
	batch.Queue(l.cfg.Schema.SQL(line.AwaitCopies), consumers)
	if err := l.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("put written events behind published ones: %w", err)
	}
	for _, consumer := range consumers {
		l.doubt(consumer)
	}
	l.noteHeld()
	return nil
}

// copiesLoop puts written events behind the copies that they wait for. It runs no statement while none waits.
func (c *lineChecker) copiesLoop(ctx context.Context) error {
	for pause := firstCopyPause; ctx.Err() == nil; {
		began := time.Now()
		waiting, err := c.placeBehindCopies(ctx)
		c.health.tasks.Note("copies", err)
		if err != nil && ctx.Err() == nil {
			c.logFault(zerolog.WarnLevel, err).Msg("cannot check the events that wait for earlier ones")
		}
		pause = retry.Next(pause, firstCopyPause, checkPause)
		if !waiting && err == nil {
			pause = time.Hour
		}
		_ = retry.Sleep(ctx, min(3*time.Since(began), lostAfter)) // the loop checks ctx
		if c.wakeCopies.Wait(ctx, pause) {
			pause = 0
		}
	}
	return nil
}

// placeBehindCopies wakes the lines that it has served, and reports whether events still wait.
func (c *lineChecker) placeBehindCopies(ctx context.Context) (waiting bool, err error) {
	for more := true; more; {
		var served []line.Key
		batch := c.lease.fenced(3 * time.Second)
		batch.Queue(forceGenericPlan)
		batch.Queue(c.cfg.Schema.SQL(line.PlaceBehindCopies), maxPlacedLines).Query(func(rows pgx.Rows) (err error) {
			served, err = pgx.CollectRows(rows, pgx.RowToStructByPos[line.Key])
			return err
		})
		batch.Queue(c.cfg.Schema.SQL(line.SelectAnyWaiting)).QueryRow(func(row pgx.Row) error { return row.Scan(&waiting) })
		c.deals.Add(1)
		err := c.lease.commit(ctx, batch)
		c.deals.Add(1)
		if err != nil {
			return false, fmt.Errorf("put written events behind published ones: %w", err)
		}
		c.wakeLines(ctx, served)
		more = len(served) == maxPlacedLines
	}
	return waiting, nil
}
