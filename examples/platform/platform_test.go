//go:build full

package platform_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/platform"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func TestMain(m *testing.M) {
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

// An app is the platform on servers of its own.
type app struct {
	t testing.TB
	*platform.Platform
	*meshtest.Env
	commands command.Commands

	mu    sync.Mutex
	heard []any // by the listeners that hear adds
}

func prepare(ctx context.Context, url string) error {
	db, err := pgxpool.New(ctx, url)
	if err != nil {
		return err
	}
	defer db.Close()
	if err := meshtest.Migrate(ctx, url); err != nil {
		return err
	}
	return errors.Join(platform.Prepare(ctx, db), platform.Prepare(ctx, db)) // as each process does at its start
}

// start runs the whole platform until the test ends. Settings are changed by the functions, before it runs.
func start(t testing.TB, settings ...func(*app)) *app {
	t.Helper()
	env := meshtest.New(t)
	env.Pool = pgtest.Pool(t, prepare)
	a := &app{t: t, Platform: platform.New(env.Pool), Env: env}
	for _, set := range settings {
		set(a)
	}
	env.Relay(outbox.RelayConfig{})
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	a.must(err)
	a.commands.Mesh = m
	quick := mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	env.Run("platform", func(ctx context.Context) error {
		return a.Platform.Run(ctx, m, platform.Settings{Backoff: quick, Commands: command.ExecutorConfig{Backoff: quick, Logger: env.Log}})
	})
	return a
}

func (a *app) must(errs ...error) {
	a.t.Helper()
	for _, err := range errs {
		if err != nil {
			a.t.Fatal(err)
		}
	}
}

// hear is a listener that keeps what it is told.
func hear[T any](a *app) func(context.Context, pgx.Tx, T) error {
	return func(_ context.Context, _ pgx.Tx, event T) error {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.heard = append(a.heard, event)
		return nil
	}
}

func (a *app) hearings() []any {
	a.mu.Lock()
	defer a.mu.Unlock()
	return append([]any(nil), a.heard...)
}

// settled waits until all events were handled and returns those of a consumer, the oldest first.
// A copy of a published event has the key and headers with which that was published.
func (a *app) settled(consumer string) (events []outbox.Row) {
	a.t.Helper()
	meshtest.Await(a.t, "all published events to be copied", func() bool {
		return a.number(`select count(*) from mesh.topic_event e left join mesh.topic_subscriber s using (event_type)
			where e.position is null or e.position > coalesce(s.place, 0)`) == 0
	})
	meshtest.Await(a.t, "all events to be handled", func() bool {
		return a.Count(outbox.StatusPending)+a.Count(outbox.StatusDispatching)+a.Count(outbox.StatusFailed) == 0
	})
	rows, _ := a.Pool.Query(a.t.Context(), `select id::text from mesh.outbox where consumer = $1 order by seq`, consumer)
	ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
	a.must(err)
	for _, id := range ids {
		row, _ := a.Row(id)
		row.IdempotencyKey = strings.TrimPrefix(row.IdempotencyKey, consumer+":")
		delete(row.Headers, mesh.PublishedIDHeader)
		events = append(events, outbox.Row(row))
	}
	return events
}

// keys are the idempotency keys of a consumer's events.
func (a *app) keys(consumer string) string {
	a.t.Helper()
	var keys []string
	for _, e := range a.settled(consumer) {
		keys = append(keys, e.IdempotencyKey)
	}
	return strings.Join(keys, "\n")
}

var moment = regexp.MustCompile(`"\d{4}-\d\d-\d\dT[^"]+"`)

// text is an event as the contract describes it, with T for each time.
func text(e outbox.Row) string {
	headers, _ := json.Marshal(e.Headers)
	return fmt.Sprintf("%s %s %s %s\n%s\n%s\n%s", e.Consumer, e.Type, e.AggregateType, e.AggregateID, e.IdempotencyKey,
		moment.ReplaceAll(headers, []byte("T")), moment.ReplaceAll(e.Payload, []byte("T")))
}

func (a *app) same(what, got, want string) {
	a.t.Helper()
	if got != want {
		a.t.Errorf("%s:\n%s\nwant\n%s", what, got, want)
	}
}

// run enqueues a command and returns it when it has succeeded, or failed for good.
func (a *app) run(consumer, typ, aggregate, payload string) command.Command {
	a.t.Helper()
	e, err := a.commands.Enqueue(a.t.Context(), command.Command{Consumer: consumer, Type: typ, AggregateType: "test", AggregateID: aggregate,
		Payload: []byte(payload), MaxAttempts: 3})
	a.must(err)
	return a.ended(e.Command.ID)
}

func (a *app) ended(id string) (c command.Command) {
	a.t.Helper()
	meshtest.Await(a.t, "the command to end", func() bool {
		var err error
		c, _, err = a.commands.Get(a.t.Context(), id)
		a.must(err)
		return c.Status == command.StatusSucceeded || c.Exhausted
	})
	return c
}

// number reads one number of the tables.
func (a *app) number(sql string, args ...any) (n int64) {
	a.t.Helper()
	a.must(a.Pool.QueryRow(a.t.Context(), sql, args...).Scan(&n))
	return n
}

// awaitLock waits until somebody waits for what a transaction of the test has changed.
func (a *app) awaitLock() {
	a.t.Helper()
	meshtest.Await(a.t, "a command to meet the test's transaction", func() bool {
		return a.number(`select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`) > 0
	})
}
