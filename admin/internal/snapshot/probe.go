package snapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/pg/pgrights"
)

// probeTimeout is how long a server must stay silent to count as down rather than slow.
const probeTimeout = 10 * time.Second

// A probe distinguishes a slow server from one that hangs. It sends one cheap ping, and waits much longer than
// QueryTimeout.
type probe struct {
	ping            query
	running, failed atomic.Bool
}

func (c *Cache) newProbes() map[string]*probe {
	return map[string]*probe{PostgresServer: {ping: c.deps.DB.Ping}, NATSServer: {ping: c.pingJetStream}}
}

// pingJetStream sends a raw request, because the JetStream client's requests time out before probeTimeout.
func (c *Cache) pingJetStream(ctx context.Context) error {
	js := natsconn.Of(c.deps.Mesh.JetStream())
	msg, err := js.Conn().RequestWithContext(ctx, js.Route(jetstream.DefaultAPIPrefix+"INFO"), nil)
	if err != nil {
		return err
	}
	var answer struct{ Error *jetstream.APIError }
	if err := json.Unmarshal(msg.Data, &answer); err != nil || answer.Error == nil {
		return err
	}
	return answer.Error
}

// slow reports whether a refresh that ended with err means that the server is slow rather than down. After a timeout it
// starts a ping, whose result later refreshes use.
func (p *probe) slow(ctx context.Context, wg *sync.WaitGroup, err error) bool {
	if !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, nats.ErrTimeout) && !pgconn.Timeout(err) {
		p.failed.Store(err != nil)
		return false
	}
	if p.running.CompareAndSwap(false, true) {
		wg.Go(func() {
			defer p.running.Store(false)
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			p.failed.Store(p.ping(ctx) != nil)
		})
	}
	return !p.failed.Load()
}

// recordResults marks each server in a snapshot as current, slow or unreachable.
func (c *Cache) recordResults(ctx context.Context, snap *Snapshot, results map[string]error) {
	before := *snap
	snap.At = time.Now().UTC()
	snap.Unreachable = map[string]time.Time{}
	snap.slow = map[string]time.Time{}
	snap.asOf = map[string]time.Time{}
	snap.Errors = results
	snap.Denial = pgrights.DescribeDenial(results[PostgresServer])
	for server, err := range results {
		since := cmp.Or(before.Unreachable[server], before.slow[server], snap.At)
		snap.asOf[server] = before.asOf[server]
		switch {
		case c.probes[server].slow(ctx, &c.probing, err):
			snap.slow[server] = since
		case err != nil:
			snap.Unreachable[server] = since
		default:
			snap.asOf[server] = snap.At
		}
	}
}

// ServerState reports whether a server was reachable and fast in this snapshot.
func (s *Snapshot) ServerState(name string) client.ServerState {
	since, away := s.Unreachable[name]
	slowSince, slow := s.slow[name]
	return client.ServerState{Name: client.ServerStateName(name), Answers: !away && !s.At.IsZero(), Slow: slow, Since: cmp.Or(since, slowSince), AsOf: s.asOf[name]}
}

// storeOnSuccess returns a function that stores a query's result unless the query failed, so that the last known data
// stays.
func storeOnSuccess[T any](to *T) func(T, error) error {
	return func(value T, err error) error {
		if err == nil {
			*to = value
		}
		return err
	}
}
