package snapshot

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/doctor/overdue"
	"jetmesh/internal/engine/upkeep"
	"jetmesh/internal/jsx/roster"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

const (
	activeInterval = 2 * time.Second  // time between refreshes while the cache has readers
	IdleInterval   = 20 * time.Second // time between refreshes while the cache is idle
	QueryTimeout   = 3 * time.Second  // time that a server has for each query
	idleAfter      = 30 * time.Second // the cache is idle after this time without a call to Latest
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
	refreshed chan struct{} // closed after the next refresh
	wake      chan struct{}
}

// A Snapshot is the last known state of Postgres and NATS. If a server is unreachable, its earlier data stays.
type Snapshot struct {
	At          time.Time
	Unreachable map[string]time.Time // since when each unreachable server has been failing
	slow        map[string]time.Time // since when each slow server has been timing out
	asOf        map[string]time.Time // when each server last answered all queries

	Relay            client.Relay
	OwnSources       []string                 // source ids of this outbox
	WaitingConsumers []outbox.WaitingConsumer // consumers without an owner, or whose owner lags
	DeadSagas        saga.Page
	Failures         []outbox.FailureGroup // failure groups of this outbox
	unlistedFailures []outbox.FailureGroup // sums of the groups that do not fit in Failures
	Overdue          []overdue.Group       // scheduled events that are past their time

	Subscriptions []mesh.SubscriptionState
	Processes     []roster.Process
	Endpoints     []client.WebhookEndpoint
	Outboxes      []client.Outbox
	Blocked       map[string][]mesh.BlockedKey // blocked aggregates, by ordered subscription
	LateQueues    lateQueues
}

const (
	PostgresServer = "Postgres"
	NATSServer     = "NATS"
)

// NewCache returns an empty cache. It reads webhook endpoints with listEndpoints.
func NewCache(d *handler.Deps, listEndpoints func(context.Context) ([]client.WebhookEndpoint, error), log zerolog.Logger) *Cache {
	l := &Cache{deps: d, listEndpoints: listEndpoints, log: log, refreshed: make(chan struct{}), wake: make(chan struct{}, 1)}
	l.probes = l.newProbes()
	l.OnRefresh(l.Register)
	return l
}

// OnRefresh adds functions that get each new snapshot before readers do. Call it before the cache runs.
func (l *Cache) OnRefresh(observers ...func(context.Context, *Snapshot)) {
	l.observers = append(l.observers, observers...)
}

// Run refreshes the snapshot until ctx ends.
func (l *Cache) Run(ctx context.Context) error {
	defer l.probing.Wait()
	for {
		l.refresh(ctx)
		l.mu.Lock()
		pause := IdleInterval
		if time.Since(l.lastRead) < idleAfter {
			pause = activeInterval
		}
		l.mu.Unlock()
		select {
		case <-ctx.Done():
			return nil
		case <-l.wake:
		case <-time.After(pause):
		}
	}
}

// Latest returns the latest snapshot. The first caller after an idle period waits for a refresh.
func (l *Cache) Latest(ctx context.Context) Snapshot {
	l.mu.Lock()
	idle := time.Since(l.lastRead) > idleAfter
	l.lastRead = time.Now()
	seen, next := l.latest, l.refreshed
	l.mu.Unlock()
	if !idle && !seen.At.IsZero() {
		return seen
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
	select {
	case <-ctx.Done():
	case <-next:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.latest
}

// Peek returns the latest snapshot without waiting. While the servers respond, it is at most IdleInterval old. Peek
// triggers a refresh if the snapshot is older than activeInterval.
func (l *Cache) Peek() Snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.latest.At) > activeInterval {
		select {
		case l.wake <- struct{}{}:
		default:
		}
	}
	return l.latest
}

func (l *Cache) refresh(ctx context.Context) {
	l.mu.Lock()
	seen := l.latest
	l.mu.Unlock()
	results := map[string]error{}
	var both sync.WaitGroup
	var mu sync.Mutex
	for server, questions := range map[string][]query{PostgresServer: l.postgresQueries(&seen), NATSServer: l.natsQueries(&seen)} {
		both.Go(func() {
			err := runQueries(ctx, questions)
			if err != nil {
				l.log.Debug().Err(err).Str("server", server).Msg("cannot read the state of the mesh")
			}
			mu.Lock()
			defer mu.Unlock()
			results[server] = err
		})
	}
	both.Wait()
	if ctx.Err() != nil {
		return
	}
	l.recordResults(ctx, &seen, results)
	for _, note := range l.observers {
		note(ctx, &seen)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latest = seen
	close(l.refreshed)
	l.refreshed = make(chan struct{})
}

// A query fills in one part of a snapshot. The queries to Postgres and to NATS run concurrently, and write different
// fields.
type query func(context.Context) error

// runQueries runs queries in order until one fails. Each has its own timeout, so that a slow server that answers them
// all does not count as unreachable.
func runQueries(ctx context.Context, questions []query) error {
	for _, ask := range questions {
		ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
		err := ask(ctx)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *Cache) postgresQueries(seen *Snapshot) []query {
	return []query{
		func(ctx context.Context) error {
			return storeOnSuccess(&seen.Relay)(l.deps.Relay(ctx))
		},
		func(ctx context.Context) error {
			return storeOnSuccess(&seen.OwnSources)(l.deps.OwnSources(ctx))
		},
		func(ctx context.Context) error {
			return storeOnSuccess(&seen.WaitingConsumers)(l.deps.Schema.WaitingConsumers(ctx, l.deps.DB))
		},
		func(ctx context.Context) error { return l.readFailures(ctx, seen) },
		func(ctx context.Context) error {
			return storeOnSuccess(&seen.Overdue)(l.overdueEvents(ctx))
		},
		func(ctx context.Context) error {
			return storeOnSuccess(&seen.DeadSagas)(l.deps.Sagas.List(ctx, saga.Filter{Outcome: saga.OutcomeDead}, 200, ""))
		},
	}
}

func (l *Cache) natsQueries(seen *Snapshot) []query {
	return []query{
		func(ctx context.Context) error {
			if !l.deps.Mesh.Conn().IsConnected() {
				return problem.ErrUnavailable
			}
			return storeOnSuccess(&seen.Subscriptions)(l.deps.Mesh.Subscriptions(ctx))
		},
		func(ctx context.Context) error {
			return storeOnSuccess(&seen.Processes)(upkeep.Processes(ctx, l.deps.Mesh))
		},
		func(ctx context.Context) error {
			return storeOnSuccess(&seen.Endpoints)(l.listEndpoints(ctx))
		},
		func(ctx context.Context) error {
			return storeOnSuccess(&seen.Outboxes)(l.deps.Outboxes(ctx))
		},
		func(ctx context.Context) error { return l.readBlocked(ctx, seen) },
		func(ctx context.Context) error { l.readLateQueues(ctx, seen); return nil },
	}
}

// ProcessesBySubscription returns, by subscription name, one entry for each process that runs the subscription.
func ProcessesBySubscription(processes []roster.Process) map[string][]client.Subscription {
	by := map[string][]client.Subscription{}
	for _, p := range processes {
		for _, sub := range p.Subscriptions {
			by[sub.Name] = append(by[sub.Name], client.Subscription{Title: sub.Title, EventTypes: sub.Types, Versions: []string{p.Version}})
		}
	}
	return by
}
