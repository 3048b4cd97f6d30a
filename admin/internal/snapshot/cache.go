package snapshot

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/overdue"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator"
	"jetmesh/internal/recurring"
	"jetmesh/internal/upkeep"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/saga"
)

const (
	activeInterval = 2 * time.Second  // time between refreshes while the cache has readers
	IdleInterval   = 20 * time.Second // time between refreshes while the cache is idle
	QueryTimeout   = 3 * time.Second  // time that a server has for each query
	idleAfter      = 30 * time.Second // the cache is idle after this time without a call to Latest
	recentFor      = 3 * time.Second  // Recent waits for a refresh if the snapshot is older
	recentWait     = 2 * time.Second  // but no longer than this
)

// A Cache refreshes a Snapshot in the background, so that readers get it at once even if servers hang. More readers add
// no load.
type Cache struct {
	deps          *handler.Deps
	listEndpoints func(context.Context) ([]client.WebhookEndpoint, error)
	log           zerolog.Logger
	observers     []func(context.Context, *Snapshot) // called after each refresh

	probes  map[string]*probe
	probing sync.WaitGroup

	mu        sync.Mutex
	latest    Snapshot
	lastRead  time.Time
	refreshed chan struct{} // closed when the next refresh ends
	wake      chan struct{}
}

// A Snapshot is the last known state of Postgres and NATS. If a server is unreachable, its earlier data stays.
type Snapshot struct {
	At          time.Time
	Unreachable map[string]time.Time // since when each unreachable server has been failing
	Errors      map[string]error     // of each server's failed query
	Denial      string               // why Postgres refuses the login or a query, if it does
	slow        map[string]time.Time // since when each slow server has been timing out
	asOf        map[string]time.Time // when each server last answered all queries

	Relay            client.Relay
	NoRelaySince     time.Time // zero while a relay is active, and if the time is unknown
	RelayMissedAt    time.Time // like NoRelaySince, but at the latest when this server first missed the relay
	OwnID            bucket.OutboxID
	LastSeq          int64                      // of the outbox's newest row
	OwnSources       []string                   // source ids of this outbox
	WaitingConsumers []operator.WaitingConsumer // consumers without an owner, or whose owner lags
	DeadSagas        saga.Page
	Flows            flowstore.Summary
	Failures         []operator.FailureGroup  // failure groups of this outbox
	unlistedFailures []operator.FailureGroup  // sums of the groups that do not fit in Failures
	Held             []operator.HeldAggregate // up to MaxHeld, oldest first
	LostRows         []meshtype.DeadLetter    // owners' dead letters without a row; up to MaxLostRows, latest first
	Overdue          []overdue.Group          // scheduled events that are past their time
	Recurring        []recurring.Group        // recurring events in trouble
	TopicLog         topicwatch.Log
	Used             used
	OldestUnsent     time.Duration // the age of the oldest event that waits for the relay
	errorsInTable    []lasterror.Report
	unsettled        bool       // some rows wait for an outcome
	rows             *rowStates // nil if they could not be counted
	recountAt        time.Time

	Subscriptions []meshtype.SubscriptionState
	Taps          taps.All
	Processes     []roster.Process
	Runs          []roster.Run // the running handlers, the longest first
	Endpoints     []client.WebhookEndpoint
	Outboxes      []client.Outbox
	Blocked       map[string][]meshtype.BlockedKey // blocked aggregates, by ordered subscription
	SharedGaps    []hookqueue.SharedGap
	Topics        topics
	health        healthFacts
	errorsInNATS  []lasterror.Report
	backlogs      []backlogSample // the oldest first
}

const (
	PostgresServer = "Postgres"
	NATSServer     = "NATS"
)

// NewCache returns an empty cache. It reads webhook endpoints with listEndpoints.
func NewCache(d *handler.Deps, listEndpoints func(context.Context) ([]client.WebhookEndpoint, error), log zerolog.Logger) *Cache {
	c := &Cache{deps: d, listEndpoints: listEndpoints, log: log, refreshed: make(chan struct{}), wake: make(chan struct{}, 1)}
	c.probes = c.newProbes()
	c.OnRefresh(c.Register)
	return c
}

// OnRefresh adds functions that get each new snapshot before readers do. Call it before the cache runs.
func (c *Cache) OnRefresh(observers ...func(context.Context, *Snapshot)) {
	c.observers = append(c.observers, observers...)
}

// Run refreshes the snapshot until ctx ends.
func (c *Cache) Run(ctx context.Context) error {
	defer c.probing.Wait()
	for {
		c.refresh(ctx)
		c.mu.Lock()
		pause := IdleInterval
		if time.Since(c.lastRead) < idleAfter {
			pause = activeInterval
		}
		c.mu.Unlock()
		select {
		case <-ctx.Done():
			return nil
		case <-c.wake:
		case <-time.After(pause):
		}
	}
}

// Latest returns the latest snapshot. The first caller after an idle period waits for a refresh.
func (c *Cache) Latest(ctx context.Context) Snapshot {
	c.mu.Lock()
	idle := time.Since(c.lastRead) > idleAfter
	c.lastRead = time.Now()
	snap, next := c.latest, c.refreshed
	c.mu.Unlock()
	if !idle && !snap.At.IsZero() {
		return snap
	}
	select {
	case c.wake <- struct{}{}:
	default:
	}
	return c.latestAfter(ctx, next)
}

// Next waits for the next refresh, or until ctx ends, and returns the latest snapshot. It does not speed up refreshes.
func (c *Cache) Next(ctx context.Context) Snapshot {
	c.mu.Lock()
	next := c.refreshed
	c.mu.Unlock()
	return c.latestAfter(ctx, next)
}

func (c *Cache) latestAfter(ctx context.Context, refreshed <-chan struct{}) Snapshot {
	select {
	case <-ctx.Done():
	case <-refreshed:
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latest
}

// Peek returns the latest snapshot without waiting. While the servers respond, it is at most IdleInterval old. Peek
// triggers a refresh if the snapshot is older than activeInterval.
func (c *Cache) Peek() Snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.latest.At) > activeInterval {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
	return c.latest
}

// Known is [Cache.Peek] for a caller that would take an empty snapshot for a fact. Just after the start, it waits briefly
// for the first one, and reports whether that has come.
func (c *Cache) Known(ctx context.Context) (snap Snapshot, ok bool) {
	snap = c.Peek()
	if snap.At.IsZero() {
		snap = c.Recent(ctx)
	}
	return snap, !snap.At.IsZero()
}

// Last is like [Cache.Peek], but triggers no refresh.
func (c *Cache) Last() Snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latest
}

// Recent returns a snapshot that is a few seconds old at most, if the servers answer at once. Unlike [Cache.Latest], it
// waits only briefly, and does not speed up later refreshes.
func (c *Cache) Recent(ctx context.Context) Snapshot {
	c.mu.Lock()
	next := c.refreshed
	c.mu.Unlock()
	snap := c.Peek()
	if time.Since(snap.At) < recentFor || !snap.IsCurrent(PostgresServer, NATSServer) {
		return snap
	}
	ctx, cancel := context.WithTimeout(ctx, min(recentWait, handler.TimeLeft(ctx)/4))
	defer cancel()
	return c.latestAfter(ctx, next)
}

func (c *Cache) refresh(ctx context.Context) {
	c.mu.Lock()
	snap := c.latest
	c.mu.Unlock()
	results := map[string]error{}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for server, read := range map[string]func(context.Context, *Snapshot) error{PostgresServer: c.readPostgres, NATSServer: c.readNATS} {
		wg.Go(func() {
			err := read(ctx, &snap)
			if err != nil {
				c.log.Debug().Err(err).Str("server", server).Msg("cannot read the state of the mesh")
			}
			mu.Lock()
			defer mu.Unlock()
			results[server] = err
		})
	}
	wg.Wait()
	if results[NATSServer] == nil {
		c.readTopics(ctx, &snap)
		c.readHealth(ctx, &snap)
		snap.excuseHeldSchedule()
	}
	snap.Runs = roster.Runs(snap.Processes, c.deps.Mesh.Now())
	if results[PostgresServer] == nil {
		if err := snap.recount(func() (*rowStates, error) { return c.readRowStates(ctx, &snap) }); err != nil {
			c.log.Debug().Err(err).Msg("cannot count events by state")
		}
	}
	if results[NATSServer] == nil && results[PostgresServer] == nil {
		if err := c.readLostRows(ctx, &snap); err != nil {
			c.log.Debug().Err(err).Msg("cannot look for dead letters without rows")
		}
	}
	if ctx.Err() != nil {
		return
	}
	c.recordResults(ctx, &snap, results)
	snap.sampleBacklogs(c.deps.Failures)
	for _, note := range c.observers {
		note(ctx, &snap)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest = snap
	close(c.refreshed)
	c.refreshed = make(chan struct{})
}

// A query fills in one part of a snapshot. The queries to Postgres and to NATS run concurrently, and write different
// fields.
type query func(context.Context) error

// runQueries runs queries in order until one fails. Each has its own timeout, so that a slow server that answers them
// all does not count as unreachable.
func runQueries(ctx context.Context, queries ...query) error {
	for _, run := range queries {
		ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
		err := run(ctx)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Cache) readNATS(ctx context.Context, snap *Snapshot) error {
	return runQueries(ctx,
		func(ctx context.Context) error {
			if !c.deps.Mesh.Conn().IsConnected() {
				return problem.ErrUnavailable
			}
			return storeOnSuccess(&snap.Subscriptions)(engine.Of(c.deps.Mesh).Registry.Subscriptions(ctx))
		},
		func(ctx context.Context) error {
			return storeOnSuccess(&snap.Taps)(engine.Of(c.deps.Mesh).Registry.Taps(ctx))
		},
		func(ctx context.Context) error {
			return storeOnSuccess(&snap.Processes)(upkeep.Processes(ctx, c.deps.Mesh))
		},
		func(ctx context.Context) error {
			return storeOnSuccess(&snap.Endpoints)(c.listEndpoints(ctx))
		},
		func(ctx context.Context) error {
			return storeOnSuccess(&snap.Outboxes)(c.deps.Outboxes(ctx))
		},
		func(ctx context.Context) error {
			return storeOnSuccess(&snap.SharedGaps)(hookqueue.Of(c.deps.Mesh).SharedGaps(ctx))
		},
		func(ctx context.Context) error { return c.readBlocked(ctx, snap) },
		func(ctx context.Context) error {
			return storeOnSuccess(&snap.errorsInNATS)(subhealth.ErrorsInNATS(ctx, c.deps.Mesh))
		},
	)
}
