package lasterror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/internal/text/clip"
)

const (
	checkInterval    = 2 * time.Second
	writeInterval    = reportTTL / 3
	writeTimeout     = 3 * time.Second
	maxErrorText     = 500
	maxSubscriptions = 100
)

// A Database runs a statement, in which it replaces {{schema}}.
type Database func(ctx context.Context, statement string, args ...any) error

// A Reporter reports the lasting failures of one role of a process.
type Reporter struct {
	Report   Report // Instance, Role, Outbox and Subscriptions
	Conn     *nats.Conn
	Streaks  []*Streak        // the role's failures, besides those of Conn
	Tasks    *Tasks           // may be nil
	Bucket   *kv.Bucket       // mesh-floors; nil if only Database is used
	Now      func() time.Time // the time of NATS; needed with Bucket
	Database Database         // may be nil
	// Check finds a fault that causes no steady errors. It is called every 2 s while Conn is up, and may be nil.
	Check func(context.Context) error

	disconnected, checks Streak
	inNATS, inDatabase   bool
}

// Start runs the reporter until stop is called.
func (r *Reporter) Start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { r.run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

func (r *Reporter) run(ctx context.Context) {
	defer r.withdraw()
	var written time.Time
	for range retry.Every(ctx, checkInterval) {
		f := r.failures(ctx)
		if f == nil {
			r.withdraw()
		} else if time.Since(written) >= writeInterval {
			written = time.Now()
			r.store(ctx, f)
		}
	}
}

// failures returns the failures to report, or nil.
func (r *Reporter) failures(ctx context.Context) *failures {
	if !r.Conn.IsConnected() {
		r.disconnected.Note(connError(r.Conn))
		return r.disconnected.lasting()
	}
	wasDisconnected := r.disconnected.current() != nil
	r.disconnected.End()
	if err := r.Conn.LastError(); errors.Is(err, nats.ErrMaxSubscriptionsExceeded) { // the refused one is missing until a reconnect
		r.checks.Note(err)
	} else if r.Check != nil {
		r.check(ctx)
	}
	if wasDisconnected { // the outage may explain the other failures
		for _, s := range r.streaks() {
			s.End()
		}
		if r.Tasks != nil {
			r.Tasks.End()
		}
	}
	if f := r.lasting(); f != nil || r.Tasks == nil {
		return f
	}
	return r.Tasks.lasting()
}

// streaks lists the failed checks first, since they may explain the other failures.
func (r *Reporter) streaks() []*Streak { return append([]*Streak{&r.checks}, r.Streaks...) }

func (r *Reporter) lasting() *failures {
	for _, s := range r.streaks() {
		if f := s.lasting(); f != nil {
			return f
		}
	}
	return nil
}

// Err returns the lasting error of the role's own work, or nil. It leaves out Tasks, whose failures hold up no event.
// It may be called while the reporter runs.
func (r *Reporter) Err() error {
	if f := r.lasting(); f != nil {
		return f.err
	}
	return nil
}

func (r *Reporter) check(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if err := r.Check(ctx); err != nil {
		r.checks.Note(err)
	} else {
		r.checks.End()
	}
}

func connError(nc *nats.Conn) error {
	err := errNotConnected
	if user := natsconn.UserOf(strings.Join(nc.Opts.Servers, ",")); user != "" {
		err = fmt.Errorf("%w as user %s", err, user)
	}
	if cause := nc.LastError(); cause != nil {
		err = fmt.Errorf("%w: %w", err, cause)
	}
	return err
}

const upsertSQL = `
with expired as (delete from {{schema}}.process_error where seen_at < now() - interval '1 minute' and key <> $1)
insert into {{schema}}.process_error (key, report) values ($1, $2::text::jsonb)
on conflict (key) do update set report = excluded.report, seen_at = now()`

// StoreIn writes a report for a process that has no [Reporter]. The report expires unless it is written again, which
// also repairs a failed write.
func (r *Report) StoreIn(ctx context.Context, db Database) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if data, err := json.Marshal(r); err == nil {
		_ = db(ctx, upsertSQL, r.key(), string(data))
	}
}

// DeleteFrom undoes [Report.StoreIn]. If that fails, the report expires.
func (r *Report) DeleteFrom(db Database) {
	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	_ = db(ctx, `delete from {{schema}}.process_error where key = $1`, r.key())
}

// store ignores errors: the process's log has the failures already.
func (r *Reporter) store(ctx context.Context, f *failures) {
	report := r.Report
	report.Error = clip.Text(Text(f.err), maxErrorText)
	report.Remedy = remedyFor(f.err)
	report.Since = f.first.UTC()
	if len(f.subscriptions) > 0 {
		report.Subscriptions = slices.Sorted(maps.Keys(f.subscriptions))
	}
	report.Subscriptions = report.Subscriptions[:min(len(report.Subscriptions), maxSubscriptions)]
	err := r.changeDocument(ctx, func(d document) {
		if _, listed := d[report.key()]; listed || len(d) < maxReports {
			report.SeenAt = r.Now().UTC()
			d[report.key()] = report
		}
	})
	if err == nil {
		r.inNATS = true
		return
	}
	if data, err := json.Marshal(report); err == nil && r.exec(ctx, upsertSQL, report.key(), string(data)) == nil {
		r.inDatabase = true
	}
}

// withdraw deletes the report. If that fails, the report expires.
func (r *Reporter) withdraw() {
	if r.inNATS {
		_ = r.changeDocument(context.Background(), func(d document) { delete(d, r.Report.key()) })
	}
	if r.inDatabase {
		r.Report.DeleteFrom(r.Database)
	}
	r.inNATS = false
	r.inDatabase = false
}

func (r *Reporter) changeDocument(ctx context.Context, change func(document)) error {
	if r.Bucket == nil || !r.Conn.IsConnected() {
		return errNotConnected
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_, err := kv.Change(ctx, r.Bucket, floors.LastErrors, func(d *document, _ bool) bool {
		if *d == nil {
			*d = document{}
		}
		d.dropExpired(r.Now())
		change(*d)
		return true
	})
	return err
}

func (r *Reporter) exec(ctx context.Context, statement string, args ...any) error {
	if r.Database == nil {
		return errors.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	return r.Database(ctx, statement, args...)
}
