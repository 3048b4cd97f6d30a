package relay

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/pg/pooler"
)

// After a failed disk write, NATS stores nothing more in that stream until it is restarted. It stays connected and
// answers every request except publishes.
var errNothingStored = errors.New("NATS stores no event: it refuses or ignores every message. If its /healthz names a write error, free the disk, then restart NATS")

// errKeepsFailing has no details, because probes are unauthenticated.
var errKeepsFailing = errors.New("the relay keeps failing: `jetmesh doctor` and the log have the cause")

// steadyAfter is how long a session must work to end a streak of restarts.
const steadyAfter = 3 * time.Second

// Ready returns an error while the relay has a lasting error, or if a missing permission has just restarted it. A full
// stream is a backlog, and no fault of the relay.
func (r *Relay) Ready() error {
	if denied := r.recentDenial(); denied != "" {
		return errors.New("the relay cannot work: " + denied)
	}
	if err := r.storeError(); err != nil {
		return err
	}
	reporter := r.reporter.Load()
	if reporter == nil {
		return nil
	}
	if err := reporter.Err(); err != nil && !natsconn.IsStreamFull(err) {
		return errKeepsFailing
	}
	return nil
}

// hangError returns an error while Postgres keeps the relay waiting for the lease's statement. That statement has no
// timeout: a cancelled commit still takes effect, and would replace the lease by which a relay detects lost commits.
func (r *Relay) hangError() error {
	if asked := r.leaseAskedAt.Load(); asked != nil && time.Since(*asked) > time.Second {
		return lasterror.ErrCommitHangs
	}
	return nil
}

func (r *Relay) storeError() error {
	if f := r.publishFailures.current(r.cfg.Grace); f != nil && f.last.Sub(f.first) >= r.cfg.Grace {
		return errNothingStored
	}
	return nil
}

// reportFailures reports lasting failures to operators, until stop is called.
func (r *Relay) reportFailures() (stop func()) {
	db, schema := r.db, r.cfg.Schema
	hiddenRows := r.hiddenRowsCheck()
	reporter := &lasterror.Reporter{
		Report: lasterror.Report{Instance: r.m.Instance(), Role: lasterror.Relay, Outbox: pooler.Target(db.Pool).Database + "." + string(schema)},
		Conn:   r.m.Conn(), Streaks: []*lasterror.Streak{&r.restarts, &r.sends, &r.upkeep}, Tasks: &r.tasks,
		Bucket: kv.Open(r.m.JetStream(), r.m.Names.FloorsBucket()), Now: r.m.Now,
		Check: func(ctx context.Context) error { return cmp.Or(r.hangError(), hiddenRows(ctx)) },
		Database: func(ctx context.Context, statement string, args ...any) error {
			_, err := db.Exec(ctx, schema.SQL(statement), args...)
			return err
		},
	}
	r.reporter.Store(reporter)
	return reporter.Start()
}

// failureStreak tracks publishes that failed with no ack between them.
type failureStreak struct{ span atomic.Pointer[failureSpan] }

type failureSpan struct{ first, last time.Time }

// current returns the streak, or nil if no publish has failed lately, for example because the lease was lost or the
// events were skipped.
func (u *failureStreak) current(grace time.Duration) *failureSpan {
	if f := u.span.Load(); f != nil && time.Since(f.last) < grace+ackTimeout {
		return f
	}
	return nil
}

func (u *failureStreak) acked() {
	if u.span.Load() != nil {
		u.span.Store(nil)
	}
}

func (u *failureStreak) failed(err error, grace time.Duration) {
	// A server with a full disk either does not reply, or replies with the error code of a full stream.
	if !errors.Is(err, jetstream.ErrAsyncPublishTimeout) && !(natsconn.IsStreamFull(err) && strings.Contains(err.Error(), "no space left")) {
		return
	}
	next := failureSpan{time.Now(), time.Now()}
	if f := u.current(grace); f != nil {
		next.first = f.first
	}
	u.span.Store(&next)
}
