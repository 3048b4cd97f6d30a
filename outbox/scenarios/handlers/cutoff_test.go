//go:build full

package handlers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestProcessThatIsRefusedByPostgresLeavesItsEventsToAnother(t *testing.T) {
	testRelief(t, refusing)
}

func TestProcessThatHearsNothingFromPostgresLeavesItsEventsToAnother(t *testing.T) {
	testRelief(t, silent)
}

func testRelief(t *testing.T, cut linkState) {
	withTwoProcesses(t, func(t *testing.T, p *processPair) {
		p.first.set(cut)
		written := p.writeAggregates(10)
		// The process goes on taking events, and hands each back after half a minute.
		for end := time.Now().Add(10 * time.Minute); p.Count(outbox.StatusDispatched) < 2+len(written) && time.Now().Before(end); {
			time.Sleep(10 * time.Second)
		}
		p.requireFirstAttempts(t, written)
	})
}

func TestOrderedEventsWaitWhilePostgresIsDownForAll(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, p *processPair) {
		p.first.set(silent)
		p.second.set(refusing)
		written := p.writeAggregates(10)
		time.Sleep(time.Minute)
		processes, err := engine.Of(p.NewMesh()).Registry.Processes(t.Context())
		requireNoError(t, err)
		if !slices.ContainsFunc(processes, func(p roster.Process) bool { return len(p.Starved) == 1 && p.Starved[0].Outage != "" }) {
			t.Errorf("no process reports the outage: %+v", processes)
		}
		p.first.set(refusing)
		time.Sleep(30 * time.Second)
		p.second.set(working)
		p.first.set(working)
		time.Sleep(30 * time.Second)
		p.requireFirstAttempts(t, written)
	})
}

// A processPair runs the ordered subscriber orders in two processes, each with its own link to Postgres.
type processPair struct {
	*meshtest.Env
	first, second *postgresLink
}

func withTwoProcesses(t *testing.T, test func(*testing.T, *processPair)) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		p := &processPair{Env: fixture.WithEffects(t)}
		p.Relay(outbox.RelayConfig{})
		start := func() *postgresLink {
			link := newPostgresLink(t, p.Pool)
			sub := outbox.Handle(outbox.New(link.pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)
			p.Handle(sub)
			p.AwaitStatus(p.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
			return link
		}
		p.first = start()
		p.second = start()
		test(t, p)
	})
}

// writeAggregates writes two events for each of n aggregates, so that both processes get some.
func (p *processPair) writeAggregates(n int) []outbox.Written {
	events := make([]mesh.Event, 2*n)
	for i := range events {
		events[i] = meshtest.Event("orders")
		events[i].AggregateID = fmt.Sprint("o-", i%n)
	}
	return p.Write(events...)
}

func (p *processPair) requireFirstAttempts(t *testing.T, written []outbox.Written) {
	t.Helper()
	for _, w := range written {
		row, _ := p.Row(w.Row.ID)
		if effects := fixture.EffectsOf(t, p.Env, row.ID); row.Status != outbox.StatusDispatched || row.RetryCount != 0 || effects != 1 {
			t.Errorf("the event is %s after %d failures, with %d effects", row.Status, row.RetryCount, effects)
		}
	}
}

type linkState int32

const (
	working linkState = iota
	refusing
	silent
)

// A postgresLink has a pool of one connection.
type postgresLink struct {
	pool    *pgxpool.Pool
	state   atomic.Int32
	current atomic.Pointer[linkConn] // the connection that has written last
}

var errRefused = &net.OpError{Op: "dial", Err: errors.New("the test has cut the link")}

func newPostgresLink(t *testing.T, to *pgxpool.Pool) *postgresLink {
	l, cfg := new(postgresLink), to.Config()
	cfg.MaxConns = 1
	dial := cfg.ConnConfig.DialFunc
	cfg.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		for l.is(silent) && ctx.Err() == nil {
			time.Sleep(time.Second)
		}
		if !l.is(working) {
			return nil, errRefused
		}
		conn, err := dial(ctx, network, address)
		return &linkConn{conn, l}, err
	}
	var err error
	l.pool, err = pgxpool.NewWithConfig(context.Background(), cfg)
	requireNoError(t, err)
	t.Cleanup(l.pool.Close)
	return l
}

func (l *postgresLink) is(s linkState) bool { return l.state.Load() == int32(s) }

func (l *postgresLink) set(s linkState) {
	l.state.Store(int32(s))
	if conn := l.current.Load(); s == refusing && conn != nil {
		conn.Close()
	}
}

type linkConn struct {
	net.Conn
	link *postgresLink
}

func (c *linkConn) Write(p []byte) (int, error) {
	c.link.current.Store(c)
	if c.link.is(silent) {
		return len(p), nil
	}
	return c.Conn.Write(p)
}
