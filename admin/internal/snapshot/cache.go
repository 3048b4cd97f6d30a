package snapshot

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/engine/overdue"
	"jetmesh/internal/engine/upkeep"
	"jetmesh/internal/jsx/roster"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

const (
	lookOften = 2 * time.Second  // while somebody reads the overview,
	LookRare  = 20 * time.Second // and else
	LookTime  = 3 * time.Second  // that a server has for each answer
	askedFor  = 30 * time.Second // a recent reader is likely to return
)

// A Lookout caches the overview's data, so that the overview answers at once even if servers hang. More readers add no load.
type Lookout struct {
	deps          *handler.Deps
	listEndpoints func(context.Context) ([]client.WebhookEndpoint, error)
	log           zerolog.Logger
	note          []func(context.Context, *Sight) // called after each look

	probes  map[string]*probe
	probing sync.WaitGroup

	mu    sync.Mutex
	seen  Sight
	asked time.Time
	next  chan struct{} // closed after the next look
	wake  chan struct{}
}

// A Sight is the servers' last reported state. The data of an unreachable server is kept.
type Sight struct {
	At   time.Time
	Away map[string]time.Time // servers that did not answer, since when
	slow map[string]time.Time // servers that answer too late, since when
	asOf map[string]time.Time // when each server last answered all questions

	Relay    client.Relay
	Own      []string                 // source ids of this outbox
	Waiting  []outbox.WaitingConsumer // consumers without an owner, or whose owner lags
	Dead     saga.Page                // sagas
	Failures []outbox.FailureGroup    // of this outbox
	unlisted []outbox.FailureGroup    // sums of the groups that failures has no room for
	Overdue  []overdue.Group          // scheduled events

	Subscriptions []mesh.SubscriptionState
	Processes     []roster.Process
	Endpoints     []client.WebhookEndpoint
	Outboxes      []client.Outbox
	Blocked       map[string][]mesh.BlockedKey // by ordered subscription
	Late          lateQueues
}

const (
	PostgresServer = "Postgres"
	NATSServer     = "NATS"
)

// NewLookout returns an empty cache. It reads webhook endpoints with listEndpoints.
func NewLookout(d *handler.Deps, listEndpoints func(context.Context) ([]client.WebhookEndpoint, error), log zerolog.Logger) *Lookout {
	l := &Lookout{deps: d, listEndpoints: listEndpoints, log: log, next: make(chan struct{}), wake: make(chan struct{}, 1)}
	l.probes = l.newProbes()
	l.OnRefresh(l.Register)
	return l
}

// OnRefresh adds functions that get each new snapshot before readers do. Call it before the cache runs.
func (l *Lookout) OnRefresh(observers ...func(context.Context, *Sight)) {
	l.note = append(l.note, observers...)
}

// Run looks until ctx ends.
func (l *Lookout) Run(ctx context.Context) error {
	defer l.probing.Wait()
	for {
		l.look(ctx)
		l.mu.Lock()
		pause := LookRare
		if time.Since(l.asked) < askedFor {
			pause = lookOften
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

// Now returns the latest sight. The first caller after an idle period waits for a fresh one.
func (l *Lookout) Now(ctx context.Context) Sight {
	l.mu.Lock()
	idle := time.Since(l.asked) > askedFor
	l.asked = time.Now()
	seen, next := l.seen, l.next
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
	return l.seen
}

// Glance returns the latest sight without waiting, at most LookRare old while servers answer. A call soon after gets a newer one.
func (l *Lookout) Glance() Sight {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.seen.At) > lookOften {
		select {
		case l.wake <- struct{}{}:
		default:
		}
	}
	return l.seen
}

func (l *Lookout) look(ctx context.Context) {
	l.mu.Lock()
	seen := l.seen
	l.mu.Unlock()
	results := map[string]error{}
	var both sync.WaitGroup
	var mu sync.Mutex
	for server, questions := range map[string][]question{PostgresServer: l.postgresQuestions(&seen), NATSServer: l.natsQuestions(&seen)} {
		both.Go(func() {
			err := askEach(ctx, questions)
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
	l.judge(ctx, &seen, results)
	for _, note := range l.note {
		note(ctx, &seen)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen = seen
	close(l.next)
	l.next = make(chan struct{})
}

// A question fills in a part of a sight. Those to Postgres and those to NATS write different fields.
type question func(context.Context) error

// askEach gives each question its own time: a slow server that answers them all is not away.
func askEach(ctx context.Context, questions []question) error {
	for _, ask := range questions {
		ctx, cancel := context.WithTimeout(ctx, LookTime)
		err := ask(ctx)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *Lookout) postgresQuestions(seen *Sight) []question {
	return []question{
		func(ctx context.Context) error {
			return keep(&seen.Relay)(l.deps.Relay(ctx))
		},
		func(ctx context.Context) error {
			return keep(&seen.Own)(l.deps.OwnSources(ctx))
		},
		func(ctx context.Context) error {
			return keep(&seen.Waiting)(l.deps.Schema.WaitingConsumers(ctx, l.deps.DB))
		},
		func(ctx context.Context) error { return l.readFailures(ctx, seen) },
		func(ctx context.Context) error {
			return keep(&seen.Overdue)(l.overdueEvents(ctx))
		},
		func(ctx context.Context) error {
			return keep(&seen.Dead)(l.deps.Sagas.List(ctx, saga.Filter{Outcome: saga.OutcomeDead}, 200, ""))
		},
	}
}

func (l *Lookout) natsQuestions(seen *Sight) []question {
	return []question{
		func(ctx context.Context) error {
			if !l.deps.Mesh.Conn().IsConnected() {
				return problem.ErrUnavailable
			}
			return keep(&seen.Subscriptions)(l.deps.Mesh.Subscriptions(ctx))
		},
		func(ctx context.Context) error {
			return keep(&seen.Processes)(upkeep.Processes(ctx, l.deps.Mesh))
		},
		func(ctx context.Context) error {
			return keep(&seen.Endpoints)(l.listEndpoints(ctx))
		},
		func(ctx context.Context) error {
			return keep(&seen.Outboxes)(l.deps.Outboxes(ctx))
		},
		func(ctx context.Context) error { return l.readBlocked(ctx, seen) },
		func(ctx context.Context) error { l.readLateQueues(ctx, seen); return nil },
	}
}

// Runners are the processes of each subscription.
func Runners(processes []roster.Process) map[string][]client.Subscription {
	by := map[string][]client.Subscription{}
	for _, p := range processes {
		for _, sub := range p.Subscriptions {
			by[sub.Name] = append(by[sub.Name], client.Subscription{Title: sub.Title, EventTypes: sub.Types, Versions: []string{p.Version}})
		}
	}
	return by
}
