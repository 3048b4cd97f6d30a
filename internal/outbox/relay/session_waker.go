package relay

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/engine/traffic"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/topiclog"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
)

// A waker decides when the reader queries for new rows.
//
// While few rows arrive, the relay sleeps: meta.relay_asleep tells writers to NOTIFY, and every commit wakes the relay
// at once. When notifying would slow the writers, the relay polls instead; see [traffic.Meter]. The listen loop can
// switch to polling without the reader, because the reader is blocked while NATS is down.
//
// Before it sleeps, the relay sets relay_asleep and queries once more. A commit that races with that update is found by
// polls with doubling pauses. Once these have reached the poll interval, the probe takes over; see [prober].
type waker struct {
	*session
	listener  *pgx.Conn        // nil behind a transaction pooler
	direct    bool             // the listener has the settings of a read, since no proxy is in between
	receiver  *pooler.Receiver // of the listener
	notified  retry.Signal
	topics    *topiclog.Log
	published atomic.Int64 // events that were numbered since the latest read
	anything  atomic.Bool  // a wake-up since the latest scan may have been for something other than new rows

	lastNotified, lastChecked time.Time // only listen uses them

	mu       slowlock.Mutex
	meter    traffic.Meter
	asleep   bool
	nextPoll time.Duration
}

const (
	// Postgres counts a session that waits for notifications as idle. Version 13 has no such timeout.
	stayOpen = `select set_config('idle_session_timeout', '0', false) where current_setting('idle_session_timeout', true) <> '0'`
	// Notifications wait while the listener runs a probe.
	probeTimeouts = `select set_config('lock_timeout', '100ms', false), set_config('statement_timeout', '2s', false)`
)

// newWaker takes a connection out of the pool and runs LISTEN on it. Behind a transaction pooler, LISTEN would stay on a
// session that other clients get, and no notification would arrive. There the relay only polls, and writers never notify.
func (s *session) newWaker(ctx context.Context) (*waker, error) {
	w := &waker{session: s, notified: retry.NewSignal()}
	w.meter.Gatherer = traffic.Gatherer{Window: s.cfg.Gather, Worth: s.tuning.WorthGathering}
	pooled, err := s.db.Pool.Acquire(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to Postgres: %w", err)
	}
	conn := pooled.Hijack()
	own, err := pooler.KeepsSession(ctx, conn)
	canWait := conn.PgConn().Conn().SetReadDeadline(time.Time{}) == nil // an SSH tunnel has no deadlines, and would block the probe
	if err == nil && (!own || !canWait) {
		closeConn(conn)
		w.meter.Deaf = true
		return w, nil
	}
	if err == nil {
		w.direct, err = applyReadSettings(ctx, conn)
	}
	if err == nil {
		settings := stayOpen
		if w.direct {
			settings = probeTimeouts
		}
		w.receiver = pooler.NewReceiver(conn, s.cfg.Schema.Channel())
		_, err = conn.Exec(ctx, settings+"; listen "+pgx.Identifier{s.cfg.Schema.Channel()}.Sanitize())
	}
	if err == nil {
		err = s.lease.checkServer(ctx, conn)
	}
	if err != nil {
		closeConn(conn)
		return nil, fmt.Errorf("listen: %w", err)
	}
	w.listener = conn
	return w, nil
}

func (w *waker) close() {
	if w.listener != nil {
		closeConn(w.listener)
	}
}

// listen turns notifications into wake-ups, for the given time.
func (w *waker) listen(ctx context.Context, length time.Duration) error {
	if w.listener == nil {
		return retry.Sleep(ctx, length)
	}
	for until := time.Now().Add(length); ; {
		notification, err := w.awaitNotification(ctx, until)
		if pgconn.Timeout(err) {
			return nil
		}
		if err != nil {
			return err
		}
		switch notification.Payload {
		case store.PublishedNotice:
			w.topics.Notify()
		case store.WrittenNotice:
			w.signalNewRows()
		default:
			w.signal()
		}
		now := time.Now()
		queued := false
		if now.Sub(w.lastNotified) < time.Second && now.Sub(w.lastChecked) > traffic.QueueCheckInterval { // skip the query for an isolated event
			w.lastChecked = now
			queued = w.commitsAreQueued(ctx)
		}
		w.lastNotified = now
		if err := w.record(ctx, func(t *traffic.Meter) { t.Notified(now, queued) }); err != nil {
			return err
		}
	}
}

// awaitNotification sets the socket's deadline itself. An application may have told pgx to delay a context's.
func (w *waker) awaitNotification(ctx context.Context, until time.Time) (*pgconn.Notification, error) {
	socket := w.listener.PgConn().Conn()
	if err := socket.SetReadDeadline(until); err != nil {
		return nil, err
	}
	defer socket.SetReadDeadline(time.Time{})
	return w.receiver.Wait(ctx)
}

// countQueued counts the commits that wait for NOTIFY's lock, in all databases of the server.
const countQueued = `select count(*) from pg_locks where locktype = 'object' and classid = 'pg_database'::regclass and objid = 0 and not granted`

// commitsAreQueued reports whether commits queue for NOTIFY's lock. It ignores errors: the user may not be allowed to read
// pg_locks, and the probe notices a broken connection.
func (w *waker) commitsAreQueued(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var n int
	return w.listener.QueryRow(ctx, countQueued).Scan(&n) == nil && n >= traffic.LongQueue
}

// signal wakes the reader to look for any kind of work.
func (w *waker) signal() {
	w.anything.Store(true)
	w.notified.Send()
}

// signalNewRows wakes the reader, and spares it the scan for replays.
func (w *waker) signalNewRows() { w.notified.Send() }

// mayHaveReplays reports whether a replay may have committed since the last call. Nobody notifies a relay that polls.
func (w *waker) mayHaveReplays() bool { return w.anything.Swap(false) || w.polls() }

// recordArrivals counts the written events of the latest read, and the events that were published meanwhile.
func (w *waker) recordArrivals(ctx context.Context, written int, more bool) error {
	published := int(w.published.Swap(0))
	return w.record(ctx, func(t *traffic.Meter) { t.Read(time.Now(), written, published, more) })
}

// lapseLoop makes the reader poll after a late renewal of the lease. Until that renewal, writers assumed that the relay
// was dead and sent no notifications.
func (w *waker) lapseLoop(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-w.lease.lapsed:
		}
		w.mu.Lock()
		w.nextPoll = traffic.FirstPollPause
		w.topics.SetNotifying(w.asleep)
		w.mu.Unlock()
		w.signal()
	}
}

// record applies change to the traffic meter, and tells writers to stop notifying if the traffic has become too heavy.
func (w *waker) record(ctx context.Context, change func(*traffic.Meter)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.meter)
	if !w.asleep || !w.meter.Heavy(time.Now(), w.commitTime()) {
		return nil
	}
	defer w.signal() // the reader may be in a long pause
	return w.setAsleep(ctx, false)
}

// polls reports whether the traffic is too heavy for writers to notify.
func (w *waker) polls() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.asleep
}

// commitTime estimates how long a commit takes, from the lease's renewals.
func (w *waker) commitTime() time.Duration {
	return w.lease.renewals.Median() - w.toPostgres.roundTrip()
}

// A waitEnd says why the reader queries again.
type waitEnd int

const (
	polled waitEnd = iota
	woken          // a writer may have committed
	rested         // it has slept through a whole poll interval, so neither a writer nor the probe has a row for it
)

// wait blocks until the reader should query again, for at most maxWait.
func (w *waker) wait(ctx context.Context, maxWait time.Duration) (waitEnd, error) {
	pause, err := w.nextPause(ctx)
	if pause == 0 { // until now, writers did not notify
		w.anything.Store(true)
		return woken, err
	}
	pause = min(pause, maxWait)
	switch {
	case w.notified.Wait(ctx, pause):
		return woken, nil
	case pause == w.cfg.PollInterval && !w.polls():
		return rested, nil
	}
	w.anything.Store(true)
	return polled, nil
}

// copyPause returns the time until the next poll for published events, and whether the relay gathers.
func (w *waker) copyPause() (pause time.Duration, gathers bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	return w.meter.PollPause(now, traffic.Published), w.meter.Gatherer.Gathers(now)
}

// nextPause returns the time until the next poll. If the traffic has become light, it sets relay_asleep and returns 0,
// so that the reader queries once more before it sleeps.
func (w *waker) nextPause(ctx context.Context) (time.Duration, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	switch {
	case w.asleep:
		pause := w.nextPoll
		w.nextPoll = min(2*w.nextPoll, w.cfg.PollInterval)
		return pause, nil
	case w.meter.Light(now, w.commitTime()):
		w.nextPoll = traffic.FirstPollPause
		return 0, w.setAsleep(ctx, true)
	default:
		return w.meter.PollPause(now, traffic.Written), nil
	}
}

// setAsleep tells writers whether to notify. The flag need not survive a crash, so it commits asynchronously.
func (w *waker) setAsleep(ctx context.Context, asleep bool) error {
	if w.listener != nil {
		w.asleep = w.asleep || asleep // the update may commit even if its reply is lost
		batch := w.lease.fenced(3 * time.Second)
		batch.Queue(`select set_config('synchronous_commit', 'off', true)`)
		batch.Queue(w.cfg.Schema.SQL(`update {{schema}}.meta set relay_asleep = $1`), asleep)
		if err := w.lease.commit(ctx, batch); err != nil {
			return fmt.Errorf("announce: %w", err)
		}
	}
	w.asleep = asleep
	w.topics.SetNotifying(asleep)
	return nil
}
