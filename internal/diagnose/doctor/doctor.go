package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Config selects the mesh to examine and the thresholds. A zero threshold means the documented default.
type Config struct {
	// DatabaseURL is the URL of the outbox's database. Without it or Pool, Postgres is not examined.
	DatabaseURL string
	// ConnectNATS opens a connection, which Run closes at the end. Without it or Conn, NATS is not examined.
	ConnectNATS func(ctx context.Context) (*nats.Conn, error)
	// Pool and Conn replace DatabaseURL and ConnectNATS in a program that is already connected. Run opens its own small
	// pool from Pool, and leaves Conn open.
	Pool *pgxpool.Config
	Conn *nats.Conn

	// Lost counts the tokens, rules and endpoints that only the copy in Postgres still has. It may be nil.
	Lost func(context.Context, *pgxpool.Pool, *mesh.Mesh) (int, error)
	// LostPauses names the subscribers whose pause only that copy still has. It may be nil.
	LostPauses func(context.Context, *pgxpool.Pool, *mesh.Mesh) ([]string, error)

	Schema outbox.Schema // default "mesh"
	Prefix string        // default "mesh"
	Domain string        // the JetStream domain; default: that of the connected server
	// Timeout bounds each check; default 5s.
	Timeout time.Duration

	Unpublished time.Duration // warn if an unpublished event is older; default 30s; error at ten times that
	Unsettled   time.Duration // like Unpublished, for unsettled events; default 15m
	Transaction time.Duration // warn if an open transaction is older; default 5m; error at twelve times that
	Lag         uint64        // warn if a subscription lags by more messages; default 10,000; error at ten times that
	Behind      time.Duration // warn if an event has waited longer for a subscription; default 5m
	ClockSkew   time.Duration // warn if clocks differ by more; default 2s
	Saving      int64         // suggest keeping payloads once if that would save more bytes; default 10 GB
}

func (c Config) withDefaults() Config {
	setDefault(&c.Schema, outbox.DefaultSchema)
	setDefault(&c.Timeout, 5*time.Second)
	setDefault(&c.Unpublished, 30*time.Second)
	setDefault(&c.Unsettled, 15*time.Minute)
	setDefault(&c.Transaction, 5*time.Minute)
	setDefault(&c.Lag, 10_000)
	setDefault(&c.ClockSkew, clockskew.Servers)
	setDefault(&c.Saving, 10e9)
	return c
}

func setDefault[T comparable](field *T, def T) {
	var zero T
	if *field == zero {
		*field = def
	}
}

// A check examines one aspect of the mesh and returns its findings. A returned error is reported as a finding too.
type check struct {
	name string
	run  func(ctx context.Context, e *examination) ([]Finding, error)
}

// An examination is the state that the checks share. The Postgres checks and the NATS checks run in two goroutines.
// Until both are done, each field is used by only one of them.
type examination struct {
	Config
	db      *pgxpool.Pool
	m       *mesh.Mesh
	sources operator.Sources // the outbox's ids; set by checkLease for checks that need both servers

	lease    operator.LeaseState // set by checkLease
	leaseEnd time.Time           // by this machine's clock

	waitedForRelay   time.Duration                // the age of the oldest event that waits for the relay; set by checkBacklog
	waitedForOutcome time.Duration                // the same for events that were sent
	subscriptions    []meshtype.SubscriptionState // set by checkSubscriptions
	health           *subhealth.Facts             // likewise

	onlyOutages bool // see Outages
	onlyUnmoved bool // all overdue events wait for the relay, and none for its key; set by checkScheduled
	tableLocked bool // a lock blocks reads of an outbox table

	topics *topicwatch.Mesh // the topics' state in NATS; set by checkSubscribers

	noJetStream bool   // NATS is connected, but JetStream does not answer
	outboxFlag  string // " --outbox ID" if other outboxes use the mesh; set by checkOutboxes
}

// Run runs all checks and returns their findings. Each check has a timeout, so Run returns even if a server hangs.
func Run(ctx context.Context, cfg Config) Report {
	e := &examination{Config: cfg.withDefaults()}
	defer e.close()
	findings := e.servers(ctx)
	if e.m != nil || e.db != nil {
		findings = append(findings, e.run(ctx, checkFailingProcesses)...)
	}
	if e.m != nil {
		findings = append(findings, e.run(ctx, checkSubscriptions)...)
		e.excuseDeadSagaEvents(findings)
		e.adviseOnCopies(ctx, findings)
		e.excuseTurns(findings)
		e.excuseHeldSchedule(findings)
		e.excusePlannedWaits(findings)
		e.nameEndpoints(ctx, findings)
		findings = append(findings, e.run(ctx, checkSubscribers)...)
	}
	if e.sources.Source != "" {
		findings = append(findings, e.run(ctx, checkTopicLog)...)
		findings = append(findings, e.run(ctx, checkPayloads)...)
	}
	if e.m != nil && e.sources.Source != "" {
		findings = append(findings, e.run(ctx, checkOutboxes)...)
		findings = append(findings, e.run(ctx, checkEndpointTypes)...)
		findings = append(findings, e.run(ctx, checkEndpointFilters)...)
		findings = append(findings, e.run(ctx, checkUnownedEvents)...)
		findings = append(findings, e.run(ctx, checkCopyGrants)...)
		e.nameStarvedRelay(ctx, findings)
		e.nameReplacement(ctx, findings)
	}
	putCausesFirst(findings)
	e.markStoppedServices(findings)
	finish(findings, e.outboxFlag)
	return newReport(append([]Finding{programVersion()}, findings...))
}

// servers runs the checks of each server, and compares the two.
func (e *examination) servers(ctx context.Context) []Finding {
	var postgres, nats []Finding
	var both sync.WaitGroup
	both.Go(func() { postgres = e.postgres(ctx) })
	both.Go(func() { nats = e.nats(ctx) })
	both.Wait()
	return slices.Concat(postgres, nats, e.run(ctx, checkLostDocuments), e.run(ctx, checkLostPauses))
}

func (e *examination) close() {
	if e.db != nil {
		e.db.Close()
	}
	e.closeNATS()
}

func (e *examination) closeNATS() {
	if e.m != nil && e.Conn == nil {
		e.m.Conn().Close()
	}
	e.m = nil
}

func (e *examination) postgres(ctx context.Context) []Finding {
	if e.DatabaseURL == "" && e.Pool == nil {
		return []Finding{{Check: checkPostgres.name, Level: Warning, Found: "not checked: no database is given", Advice: "give --database-url or set JETMESH_DATABASE_URL"}}
	}
	findings := e.run(ctx, checkPostgres)
	if e.db == nil {
		return findings
	}
	for _, c := range []check{checkPostgresVersion, checkSettings, checkHiddenRows, checkGrants, checkProxy, checkWAL, checkPostgresClock, checkTransactions, checkPreparedTransactions, checkReplicationSlots, checkConnections, checkDisk, checkStandby, checkLocks} {
		findings = append(findings, e.run(ctx, c)...)
	}
	if e.tableLocked {
		return findings
	}
	schema := e.run(ctx, checkSchema)
	findings = append(findings, schema...)
	for _, f := range schema {
		if f.Level == Error {
			return findings // the remaining checks need the schema's tables to be readable and current
		}
	}
	for _, c := range []check{checkSafeguards, checkIndexes, checkInvalidIndexes, checkLease, checkBacklog, checkFailedEvents, checkSkippedEvents, checkHeldEvents, checkWaitingConsumers, checkStalledEvents, checkScheduled, checkRecurring, checkTenantHeader, checkTable, checkSagas, checkFlows} {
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
	for _, c := range []check{checkPermissions, checkServer, checkLeafNodes, checkLimits, checkNATSClock, checkStreams, checkStreamSpace, checkStreamWrites, checkAccountSpace, checkProcessClashes, checkUnfinishedChange, checkDeadLetters, checkCommands, checkFailingCommands, checkJobs} {
		findings = append(findings, e.run(ctx, c)...)
		if e.noJetStream { // every later check would fail for that reason
			e.closeNATS()
			break
		}
	}
	return findings
}

// run runs one check with a timeout, and converts its error to a finding.
func (e *examination) run(ctx context.Context, c check) []Finding {
	if e.onlyOutages && !findsOutages(c) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	findings, err := c.run(ctx, e)
	findings = slices.DeleteFunc(findings, func(f Finding) bool { return f.code.Ignored() })
	for i := range findings {
		if findings[i].Check == "" {
			findings[i].Check = c.name
		}
	}
	// The check streams.configuration reports missing streams.
	if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
		f := errorFinding(c.name, err)
		f.unchecked = true
		if ctx.Err() != nil {
			f = f.fact("unanswered", true)
			f.unanswered = true
		}
		findings = append(findings, f)
	}
	return findings
}

// read runs do in a short-lived, read-only transaction.
func (e *examination) read(ctx context.Context, do func(tx pgx.Tx) error) error {
	return pgx.BeginTxFunc(ctx, e.db, readcommitted.ReadOnly, func(tx pgx.Tx) error {
		// Forbid full table scans, which the planner might choose if its statistics are wrong.
		const bounds = `select set_config('statement_timeout', $1, true), set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true), set_config('jit', 'off', true)`
		if _, err := tx.Exec(ctx, bounds, fmt.Sprint(e.Timeout.Milliseconds())); err != nil {
			return err
		}
		return do(tx)
	})
}

// readInIndexOrder is read for queries that jump through an index.
func (e *examination) readInIndexOrder(ctx context.Context, do func(tx pgx.Tx) error) error {
	return e.read(ctx, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, readcommitted.InIndexOrder); err != nil {
			return err
		}
		return do(tx)
	})
}

func newMesh(nc *nats.Conn, prefix, domain string) (*mesh.Mesh, error) {
	return mesh.New(nc, mesh.Config{Prefix: prefix, Domain: domain, Logger: zerolog.Nop()})
}
