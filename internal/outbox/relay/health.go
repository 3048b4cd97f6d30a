package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// After a failed disk write, NATS stores nothing more in that stream until it is restarted. It stays connected and
// answers every request except publishes.
var errNothingStored = errors.New("NATS stores no event: it refuses or ignores every message. If its /healthz names a write error, free the disk, then restart NATS")

// errKeepsFailing has no details, because probes are unauthenticated.
var errKeepsFailing = errors.New("the relay keeps failing: `jetmesh doctor` and the log have the cause")

// steadyAfter is how long a session must work to end a streak of restarts.
const steadyAfter = 3 * time.Second

// health collects a relay's failures across its sessions. It decides whether the relay is ready, and reports lasting
// failures to operators. It is safe for concurrent use.
type health struct {
	grace time.Duration // Config.Grace

	publishFailures failureStreak
	restarts, sends lasterror.Streak                   // failed sessions, and failed publishes of any kind
	upkeep          lasterror.Streak                   // failures of the loops that retry without ending the session
	tasks           lasterror.Tasks                    // the same for the loops that run seldom
	denial          atomic.Pointer[permissionDenial]   // the permission error, if any, that ended the latest session
	leaseAskedAt    atomic.Pointer[time.Time]          // nil unless the statement that takes the lease is running
	reporter        atomic.Pointer[lasterror.Reporter] // set by reportFailures
}

// ready returns an error while the relay has a lasting error, or if a missing permission has just restarted it. A full
// stream is a backlog, and no fault of the relay.
func (h *health) ready() error {
	if denied := h.recentDenial(); denied != "" {
		return errors.New("the relay cannot work: " + denied)
	}
	if err := h.storeError(); err != nil {
		return err
	}
	reporter := h.reporter.Load()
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
func (h *health) hangError() error {
	if asked := h.leaseAskedAt.Load(); asked != nil && time.Since(*asked) > time.Second {
		return lasterror.ErrCommitHangs
	}
	return nil
}

func (h *health) storeError() error {
	if f := h.publishFailures.current(h.grace); f != nil && f.last.Sub(f.first) >= h.grace {
		return errNothingStored
	}
	return nil
}

// reportFailures reports lasting failures to operators, until stop is called.
func (h *health) reportFailures(m *mesh.Mesh, db readcommitted.DB, schema store.Schema) (stop func()) {
	hiddenRows := hiddenRowsCheck(db, schema)
	reporter := &lasterror.Reporter{
		Report: lasterror.Report{Instance: m.Instance(), Role: lasterror.Relay, Outbox: pooler.Target(db.Pool).Database + "." + string(schema)},
		Conn:   m.Conn(), Streaks: []*lasterror.Streak{&h.restarts, &h.sends, &h.upkeep}, Tasks: &h.tasks,
		Bucket: kv.Open(m.JetStream(), m.Names.FloorsBucket()), Now: m.Now,
		Check: func(ctx context.Context) error { return cmp.Or(h.hangError(), hiddenRows(ctx)) },
		Database: func(ctx context.Context, statement string, args ...any) error {
			_, err := db.Exec(ctx, schema.SQL(statement), args...)
			return err
		},
	}
	h.reporter.Store(reporter)
	return reporter.Start()
}

// A permissionDenial is a permission error from Postgres or NATS.
type permissionDenial struct {
	text string
	at   time.Time
}

// denialTTL is how long ready reports a denial. It exceeds the pause between sessions, so a permission that is still
// missing is reported without interruption.
const denialTTL = 5 * time.Second

func (h *health) recordDenial(err error) {
	text := pgrights.DescribeDenial(err)
	if denied, ok := errors.AsType[*mesh.PermissionError](err); ok {
		text = denied.Error()
	}
	h.denial.Store(&permissionDenial{text, time.Now()})
}

// recentDenial describes the missing permission that restarted the relay within denialTTL, or returns "".
func (h *health) recentDenial() string {
	if d := h.denial.Load(); d != nil && time.Since(d.at) < denialTTL {
		return d.text
	}
	return ""
}

// hiddenRowsCheck returns a check for row-level security, which makes the relay overlook events without any error. The
// check asks Postgres once a minute.
func hiddenRowsCheck(db readcommitted.DB, schema store.Schema) func(context.Context) error {
	askedAt := time.Now().Add(-time.Minute / 2)
	var hidden string
	return func(ctx context.Context) error {
		if hidden != "" || time.Since(askedAt) > time.Minute {
			askedAt = time.Now()
			hidden = ""
			_ = db.QueryRow(ctx, pgrights.HiddenTablesSQL, string(schema)).Scan(&hidden) // the session reports an outage
		}
		if hidden == "" {
			return nil
		}
		return fmt.Errorf("row-level security hides the rows of %s: give the relay's user a policy, or bypassrls", hidden)
	}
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
