package relay

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/outbox/internal/store"
	"jetmesh/outbox/internal/topiclog"
)

// A waker decides when the reader queries for new rows.
//
// While few rows arrive, the relay sleeps: meta.relay_asleep tells writers to NOTIFY, and every commit wakes the relay
// at once. While many arrive, the relay polls instead, because notifying commits queue behind one lock (measured with
// 64 writers: the rate drops to a quarter).
//
// Before it sleeps, the relay sets relay_asleep and queries once more. A commit that races with that update is found by
// polls with doubling pauses, up to the poll interval.
type waker struct {
	relay    *Relay
	lease    *lease
	conn     *pgx.Conn
	notified chan struct{}
	topics   *topiclog.Log
	asleep   bool
	nextPoll time.Duration

	windowStart   time.Time // start of the period in which new rows are being counted
	rows          int
	notifications atomic.Int64 // notifications in this period; a duplicate write notifies but adds no row
	published     atomic.Int64 // events published since the latest read, minus their subscribers' copies
	busy          bool
}

const (
	busyWindow    = 250 * time.Millisecond
	busyThreshold = 100 // rows per busyWindow at which polling starts; commits with NOTIFY queue from 200 to 250
	idleThreshold = 75  // rows per busyWindow at which polling ends; close to busyThreshold, as polling adds latency
	busyPause     = 2 * time.Millisecond
	pingInterval  = 10 * time.Second
)

// newWaker takes a connection out of the pool and runs LISTEN on it. Behind a proxy that pools transactions no
// notification arrives, and only the polls find new rows.
func (r *Relay) newWaker(ctx context.Context, l *lease) (*waker, error) {
	pooled, err := r.db.Pool.Acquire(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to Postgres: %w", err)
	}
	w := &waker{relay: r, lease: l, conn: pooled.Hijack(), notified: make(chan struct{}, 1), nextPoll: busyPause}
	// Postgres counts a session that waits for notifications as idle. Version 13 has no such timeout.
	const stayOpen = `select set_config('idle_session_timeout', '0', false) where current_setting('idle_session_timeout', true) <> '0'`
	if _, err := w.conn.Exec(ctx, stayOpen+"; listen "+pgx.Identifier{r.cfg.Schema.Channel()}.Sanitize()); err != nil {
		closeConn(w.conn)
		return nil, fmt.Errorf("listen: %w", err)
	}
	return w, nil
}

// listen turns notifications into wake-ups, and notices a connection that died silently.
func (w *waker) listen(ctx context.Context) error {
	for {
		waiting, cancel := context.WithTimeout(ctx, pingInterval)
		notification, err := w.conn.WaitForNotification(waiting)
		cancel()
		switch {
		case err == nil && notification.Payload == store.PublishedNotice:
			// Wake the reader after many notifications: duplicate publishes notify too, but create no copy that would
			// wake it.
			if w.topics.Notify(); w.notifications.Add(1) > busyThreshold {
				w.signal()
			}
		case err == nil:
			w.notifications.Add(1)
			w.signal()
		case ctx.Err() != nil:
			return nil
		case !errors.Is(err, context.DeadlineExceeded):
			return err
		default:
			pinging, cancel := context.WithTimeout(ctx, pingInterval/2)
			err := w.conn.Ping(pinging)
			cancel()
			if err != nil {
				return fmt.Errorf("ping: %w", err)
			}
		}
	}
}

func (w *waker) signal() {
	select {
	case w.notified <- struct{}{}:
	default:
	}
}

// recordArrivals counts the rows of the latest read. Above busyThreshold it tells writers to stop notifying.
func (w *waker) recordArrivals(ctx context.Context, n int) error {
	now := time.Now()
	if now.Sub(w.windowStart) > busyWindow {
		if w.rows < idleThreshold {
			w.busy = false
		}
		w.windowStart, w.rows = now, 0
		w.notifications.Store(0)
	}
	if w.rows += n + int(w.published.Swap(0)); w.rows > busyThreshold || w.notifications.Load() > busyThreshold {
		w.busy = true
	}
	if w.busy && w.asleep {
		return w.setAsleep(ctx, false)
	}
	return nil
}

// wait blocks until the reader should query again, for at most maxWait.
func (w *waker) wait(ctx context.Context, maxWait time.Duration) error {
	if !w.busy && !w.asleep {
		w.nextPoll = busyPause
		return w.setAsleep(ctx, true) // return at once, so that the reader queries once more
	}
	pause := busyPause
	if w.asleep {
		pause = w.nextPoll
		w.nextPoll = min(2*w.nextPoll, w.relay.cfg.PollInterval)
	}
	timer := time.NewTimer(min(pause, maxWait))
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-w.notified:
	}
	return nil
}

// setAsleep tells writers whether to notify. The flag need not survive a crash, so it commits asynchronously.
func (w *waker) setAsleep(ctx context.Context, asleep bool) error {
	w.asleep = w.asleep || asleep // the update may commit even if its reply is lost
	batch := w.lease.fenced(3 * time.Second)
	batch.Queue(`select set_config('synchronous_commit', 'off', true)`)
	batch.Queue(w.relay.cfg.Schema.SQL(`update {{schema}}.meta set relay_asleep = $1`), asleep)
	if err := w.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("announce: %w", err)
	}
	w.asleep = asleep
	w.topics.SetNotifying(asleep)
	return nil
}
