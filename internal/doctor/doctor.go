// Package doctor examines a mesh: its servers, schema, streams, permissions and backlogs. It changes nothing.
//
// Each check ends in one or more findings. An unreachable server is one finding, and only the checks that need it are skipped. A
// read-only user of Postgres suffices; findings name any missing grant.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Config says what to examine. Zero bounds mean the documented defaults.
type Config struct {
	// DatabaseURL of the outbox; without one nothing of Postgres is examined.
	DatabaseURL string
	// ConnectNATS opens a connection, which is closed at the end; nil: nothing of NATS is examined.
	ConnectNATS func(ctx context.Context) (*nats.Conn, error)
	// Pool and Conn replace DatabaseURL and ConnectNATS in a program that is connected. Doctor makes a small pool of its own, and leaves Conn open.
	Pool *pgxpool.Config
	Conn *nats.Conn

	Schema outbox.Schema // default "mesh"
	Prefix string        // default "mesh"
	// Timeout of each check; default 5s.
	Timeout time.Duration

	Unpublished time.Duration // age of the oldest unpublished event that is worth a warning; default 30s, ten times that is an error
	Unsettled   time.Duration // likewise of the oldest unsettled event; default 15m
	Transaction time.Duration // age of the oldest open transaction that is worth a warning; default 5m, an hour is an error
	Lag         uint64        // messages of one subscription that are worth a warning; default 10,000, ten times that is an error
	ClockSkew   time.Duration // difference between clocks that is worth a warning; default 2s
}

func (c Config) withDefaults() Config {
	orElse(&c.Schema, outbox.DefaultSchema)
	orElse(&c.Timeout, 5*time.Second)
	orElse(&c.Unpublished, 30*time.Second)
	orElse(&c.Unsettled, 15*time.Minute)
	orElse(&c.Transaction, 5*time.Minute)
	orElse(&c.Lag, 10_000)
	orElse(&c.ClockSkew, 2*time.Second)
	return c
}

func orElse[T comparable](field *T, def T) {
	var zero T
	if *field == zero {
		*field = def
	}
}

// A check examines one thing and returns what it found. An error is a finding too.
type check struct {
	name string
	run  func(ctx context.Context, e *examination) ([]Finding, error)
}

// examination is the checks' shared state. Postgres and NATS are examined side by side; either side's checks run one after the
// other, and only they use its fields.
type examination struct {
	Config
	db      *pgxpool.Pool
	m       *mesh.Mesh
	sources outbox.Sources // once both sides are done

	obstacle   string // the check that found why no relay can work
	unreadable bool   // a lock keeps readers from a table of the outbox

	resting map[string]bool // taps that do not run, since their webhook endpoints are disabled
}

// Run examines everything. It returns within a few times the timeout of a check, whatever hangs.
func Run(ctx context.Context, cfg Config) Report {
	e := &examination{Config: cfg.withDefaults()}
	var postgres, nats []Finding
	var both sync.WaitGroup
	both.Go(func() { postgres = e.postgres(ctx) })
	both.Go(func() { nats = e.nats(ctx) })
	both.Wait()
	if e.db != nil {
		defer e.db.Close()
	}
	if e.m != nil && e.Conn == nil {
		defer e.m.Conn().Close()
	}
	findings := append([]Finding{programVersion()}, append(postgres, nats...)...)
	if e.m != nil {
		findings = append(findings, e.run(ctx, checkPassed)...)
	}
	if e.m != nil && e.sources.Source != "" {
		findings = append(findings, e.run(ctx, checkOutboxes)...)
		findings = append(findings, e.run(ctx, checkUnowned)...)
	}
	return newReport(findings)
}

func (e *examination) postgres(ctx context.Context) []Finding {
	if e.DatabaseURL == "" && e.Pool == nil {
		return []Finding{{Check: checkPostgres.name, Level: Warning, Found: "not checked: no database is given", Advice: "give --database-url or set JETMESH_DATABASE_URL"}}
	}
	findings := e.run(ctx, checkPostgres)
	if e.db == nil {
		return findings
	}
	for _, c := range []check{checkPostgresVersion, checkSettings, checkProxy, checkPostgresClock, checkTransactions, checkPrepared, checkSlots, checkConnections, checkDisk, checkLocks} {
		findings = append(findings, e.run(ctx, c)...)
	}
	if e.unreadable {
		return findings
	}
	schema := e.run(ctx, checkSchema)
	findings = append(findings, schema...)
	for _, f := range schema {
		if f.Level == Error {
			return findings // its tables cannot be read, or are others
		}
	}
	for _, c := range []check{checkIndexes, checkLease, checkBacklog, checkFailed, checkWaiting, checkStalled, checkScheduled, checkTable, checkSagas} {
		findings = append(findings, e.run(ctx, c)...)
	}
	return findings
}

func (e *examination) nats(ctx context.Context) []Finding {
	if e.ConnectNATS == nil && e.Conn == nil {
		return []Finding{{Check: checkNATS.name, Level: Warning, Found: "not checked: no NATS server is given", Advice: "give --nats-url or set JETMESH_NATS_URL"}}
	}
	findings := e.run(ctx, checkNATS)
	if e.m == nil {
		return findings
	}
	for _, c := range []check{checkPermissions, checkServer, checkLimits, checkNATSClock, checkStreams, checkStreamSpace, checkStreamWrites, checkAccountSpace, checkWebhooks, checkSubscriptions, checkClashes, checkHung, checkStarved, checkChange, checkDeadLetters, checkJobs} {
		findings = append(findings, e.run(ctx, c)...)
	}
	e.nameEndpoints(ctx, findings)
	return findings
}

// run bounds a check, and makes a finding of an error.
func (e *examination) run(ctx context.Context, c check) []Finding {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	findings, err := c.run(ctx, e)
	for i := range findings {
		if findings[i].Check == "" {
			findings[i].Check = c.name
		}
	}
	if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) { // which streams.configuration says
		findings = append(findings, failed(c.name, err))
	}
	return findings
}

// read runs do in a short-lived, read-only transaction.
func (e *examination) read(ctx context.Context, do func(tx pgx.Tx) error) error {
	return pgx.BeginTxFunc(ctx, e.db, readcommitted.ReadOnly, func(tx pgx.Tx) error {
		// Statistics may be wrong; no statement may read a whole table.
		const bounds = `select set_config('statement_timeout', $1, true), set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true), set_config('jit', 'off', true)`
		if _, err := tx.Exec(ctx, bounds, fmt.Sprint(e.Timeout.Milliseconds())); err != nil {
			return err
		}
		return do(tx)
	})
}

func newMesh(nc *nats.Conn, prefix string) (*mesh.Mesh, error) {
	return mesh.New(nc, mesh.Config{Prefix: prefix, Logger: zerolog.Nop()})
}
