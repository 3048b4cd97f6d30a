package admin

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
	lookRare  = 20 * time.Second // and else
	lookTime  = 3 * time.Second  // that a server has for each answer
	askedFor  = 30 * time.Second // a recent reader is likely to return
)

// A lookout caches the overview's data, so that the overview answers at once even if servers hang. More readers add no load.
type lookout struct {
	*handler.Deps
	listEndpoints func(context.Context) ([]client.WebhookEndpoint, error)
	log           zerolog.Logger
	note          []func(context.Context, *sight) // called after each look

	probes  map[string]*probe
	probing sync.WaitGroup

	mu    sync.Mutex
	seen  sight
	asked time.Time
	next  chan struct{} // closed after the next look
	wake  chan struct{}
}

// A sight is the servers' last reported state. The data of an unreachable server is kept.
type sight struct {
	at   time.Time
	away map[string]time.Time // servers that did not answer, since when
	slow map[string]time.Time // servers that answer too late, since when
	asOf map[string]time.Time // when each server last answered all questions

	relay    client.Relay
	own      []string                 // source ids of this outbox
	waiting  []outbox.WaitingConsumer // consumers without an owner, or whose owner lags
	dead     saga.Page                // sagas
	failures []outbox.FailureGroup    // of this outbox
	unlisted []outbox.FailureGroup    // sums of the groups that failures has no room for
	overdue  []overdue.Group          // scheduled events

	subscriptions []mesh.SubscriptionState
	processes     []roster.Process
	endpoints     []client.WebhookEndpoint
	outboxes      []client.Outbox
	blocked       map[string][]mesh.BlockedKey // by ordered subscription
	late          lateQueues
}

const (
	postgresServer = "Postgres"
	natsServer     = "NATS"
)

// newLookout returns an empty cache. It reads webhook endpoints with listEndpoints.
func newLookout(d *handler.Deps, listEndpoints func(context.Context) ([]client.WebhookEndpoint, error), log zerolog.Logger) *lookout {
	l := &lookout{Deps: d, listEndpoints: listEndpoints, log: log, next: make(chan struct{}), wake: make(chan struct{}, 1)}
	l.probes = l.newProbes()
	l.onRefresh(l.register)
	return l
}

// onRefresh adds functions that get each new snapshot before readers do. Call it before the cache runs.
func (l *lookout) onRefresh(observers ...func(context.Context, *sight)) {
	l.note = append(l.note, observers...)
}

// run looks until ctx ends.
func (l *lookout) run(ctx context.Context) error {
	defer l.probing.Wait()
	for {
		l.look(ctx)
		l.mu.Lock()
		pause := lookRare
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

// now returns the latest sight. The first caller after an idle period waits for a fresh one.
func (l *lookout) now(ctx context.Context) sight {
	l.mu.Lock()
	idle := time.Since(l.asked) > askedFor
	l.asked = time.Now()
	seen, next := l.seen, l.next
	l.mu.Unlock()
	if !idle && !seen.at.IsZero() {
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

// glance returns the latest sight without waiting, at most lookRare old while servers answer. A call soon after gets a newer one.
func (l *lookout) glance() sight {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.seen.at) > lookOften {
		select {
		case l.wake <- struct{}{}:
		default:
		}
	}
	return l.seen
}

func (l *lookout) look(ctx context.Context) {
	l.mu.Lock()
	seen := l.seen
	l.mu.Unlock()
	results := map[string]error{}
	var both sync.WaitGroup
	var mu sync.Mutex
	for server, questions := range map[string][]question{postgresServer: l.postgresQuestions(&seen), natsServer: l.natsQuestions(&seen)} {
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
		ctx, cancel := context.WithTimeout(ctx, lookTime)
		err := ask(ctx)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *lookout) postgresQuestions(seen *sight) []question {
	return []question{
		func(ctx context.Context) error {
			return keep(&seen.relay)(l.Relay(ctx))
		},
		func(ctx context.Context) error {
			return keep(&seen.own)(l.OwnSources(ctx))
		},
		func(ctx context.Context) error {
			return keep(&seen.waiting)(l.Schema.WaitingConsumers(ctx, l.DB))
		},
		func(ctx context.Context) error { return l.readFailures(ctx, seen) },
		func(ctx context.Context) error {
			return keep(&seen.overdue)(l.overdueEvents(ctx))
		},
		func(ctx context.Context) error {
			return keep(&seen.dead)(l.Sagas.List(ctx, saga.Filter{Outcome: saga.OutcomeDead}, 200, ""))
		},
	}
}

func (l *lookout) natsQuestions(seen *sight) []question {
	return []question{
		func(ctx context.Context) error {
			if !l.Mesh.Conn().IsConnected() {
				return problem.ErrUnavailable
			}
			return keep(&seen.subscriptions)(l.Mesh.Subscriptions(ctx))
		},
		func(ctx context.Context) error {
			return keep(&seen.processes)(upkeep.Processes(ctx, l.Mesh))
		},
		func(ctx context.Context) error {
			return keep(&seen.endpoints)(l.listEndpoints(ctx))
		},
		func(ctx context.Context) error {
			return keep(&seen.outboxes)(l.Outboxes(ctx))
		},
		func(ctx context.Context) error { return l.readBlocked(ctx, seen) },
		func(ctx context.Context) error { l.readLateQueues(ctx, seen); return nil },
	}
}

// runners are the processes of each subscription.
func runners(processes []roster.Process) map[string][]client.Subscription {
	by := map[string][]client.Subscription{}
	for _, p := range processes {
		for _, sub := range p.Subscriptions {
			by[sub.Name] = append(by[sub.Name], client.Subscription{Title: sub.Title, EventTypes: sub.Types, Versions: []string{p.Version}})
		}
	}
	return by
}
