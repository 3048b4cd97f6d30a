//go:build full

package topiclog_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A pair is a mesh whose database has a standby, under one URL.
type pair struct {
	*env
	primary, standby *postgres.Server
}

func newPair(t *testing.T) pair {
	t.Helper()
	p := pair{primary: pgtest.Server(t, true)}
	if err := meshtest.Migrate(t.Context(), p.primary.URL("postgres")); err != nil {
		t.Fatal(err)
	}
	p.standby = pgtest.Standby(t, p.primary)
	host := fmt.Sprintf("127.0.0.1:%d", p.primary.Port())
	url := strings.Replace(p.primary.URL("postgres"), host, fmt.Sprintf("%s,127.0.0.1:%d", host, p.standby.Port()), 1)
	pool, err := pgxpool.New(t.Context(), url+"&target_session_attrs=read-write&pool_max_conns=16")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	_, nc := natstest.Start(t)
	p.env = envOf(t, meshtest.On(t, pool, nc))
	return p
}

// detach lets the standby receive everything so far, and nothing more.
func (p pair) detach() {
	p.t.Helper()
	ctx, last := p.t.Context(), scan[string](p.env, `select pg_current_wal_lsn()::text`)
	conn, err := pgx.Connect(ctx, p.standby.URL("postgres"))
	if err != nil {
		p.t.Fatal(err)
	}
	defer conn.Close(ctx)
	meshtest.Await(p.t, "the standby to catch up", func() (has bool) {
		return conn.QueryRow(ctx, `select pg_last_wal_replay_lsn() >= $1::text::pg_lsn`, last).Scan(&has) == nil && has
	})
	if err := p.standby.Detach(ctx); err != nil {
		p.t.Fatal(err)
	}
}

func (p pair) failOver() {
	p.t.Helper()
	if err := p.primary.Kill(); err != nil {
		p.t.Fatal(err)
	}
	if err := p.standby.Promote(p.t.Context()); err != nil {
		p.t.Fatal(err)
	}
	p.Pool.Reset()
	meshtest.Await(p.t, "the promoted standby", func() bool { return p.Pool.Ping(p.t.Context()) == nil })
}

func TestFailoverThatLosesCopiesAndARunRepeatsNoEffectAndLosesNone(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.exec(p.Pool, `create table effect (n int)`)
	// The standby has pending copies of run 0 for one subscriber, and unnumbered events for the other.
	p.subscribe("rebuilt", oldest, "b")
	p.publish("b", 1, 5)
	stop := p.relay()
	await(p.env, 5, copiesOf, "rebuilt")
	stop()
	p.publish("a", 1, 49)
	p.exec(p.Pool, `select mesh.publish('a', 'number', '50', '50', not_before => now() + '1 day'); update mesh.topic_scheduled set not_before = now()`)
	p.detach()

	p.subscribe("once", oldest, "a")
	p.rebuild("rebuilt")
	var failed atomic.Bool
	once := outbox.Handle(outbox.New(p.Pool), mesh.Route[int]{Consumer: "once", Type: "a"}, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
		if d.Data == 50 && !failed.Swap(true) { // so that a record holds its success
			return errors.New("not yet")
		}
		_, err := tx.Exec(ctx, `insert into effect values ($1)`, d.Data)
		return err
	})
	once.Unordered = true // otherwise it would wait for `jetmesh recover`
	p.Handle(once)
	stop = p.relay()
	p.awaitRun("rebuilt", 1)
	p.AwaitCount("dispatched", 50)
	const ids = `select string_agg(id::text, ' ' order by id) from mesh.outbox where consumer = 'once'`
	before := scan[string](p.env, ids)
	stop()
	j := p.handle("rebuilt", "b")
	if _, err := p.NC.Request("$JS.API.STREAM.PURGE.MESH_EVENTS", []byte(`{"filter":"mesh.events.once.a"}`), meshtest.Patience); err != nil {
		t.Fatal(err)
	}
	p.failOver()

	p.relay()
	p.AwaitCount("dispatched", 55)
	j.expect(t, span(1, 5))
	await(p.env, before, ids)
	await(p.env, "50 50", `select count(*) || ' ' || count(distinct n) from effect`)
}

// positions subscribes a handler, and returns a function that waits for the position of a payload.
func (e *env) positions(types ...string) func(payload int) int64 {
	var seen sync.Map
	var subs []mesh.Subscription
	for _, eventType := range types {
		subs = append(subs, mesh.Handle(mesh.Topic[int]{Type: eventType}.Subscriber("c", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[int]) error {
			seen.Store(d.Data, d.Position)
			return nil
		}))
	}
	e.Handle(subs...)
	return func(payload int) (position int64) {
		meshtest.Await(e.t, fmt.Sprint("event ", payload), func() bool {
			value, _ := seen.Load(payload)
			position, _ = value.(int64)
			return position > 0
		})
		return position
	}
}

func TestPositionsOfLostEventsAreNotUsedAgain(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	positionOf := p.positions("a", "b")
	stop := p.relay()
	p.publish("a", 1, 1)
	p.AwaitCount("dispatched", 1)
	p.awaitReport("the event", func(r subscribers.Report) bool { return r.Types["a"].Published == 1 })
	p.detach()
	reports, err := p.store.Reports(t.Context())
	p.publish("a", 2, 5)
	lost := positionOf(5)
	stop()
	if err := errors.Join(err, p.store.PutReport(t.Context(), reports[0])); err != nil { // the last events are never reported
		t.Fatal(err)
	}
	p.failOver()

	stop = p.relay()
	p.awaitReport("a new session", func(r subscribers.Report) bool { return r.Epoch > reports[0].Epoch })
	stop() // before the next event
	p.publish("b", 6, 6)
	p.publish("a", 7, 7)
	p.relay()
	if next := positionOf(6); next <= lost || positionOf(7) != next+1 {
		t.Errorf("got the positions %d and %d, want the first above %d, and no further gap", next, positionOf(7), lost)
	}
}

func TestPositionsRiseAfterALossThatLooksLikeARestart(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	positionOf := e.positions("a")
	for n := 1; n <= 3; n++ {
		stop := e.relay()
		e.publish("a", n, n)
		if position := positionOf(n); n > 1 && position <= positionOf(n-1) {
			t.Fatalf("event %d has the position %d, after %d", n, position, positionOf(n-1))
		}
		epoch := scan[int64](e, `select lease_epoch from mesh.meta`)
		e.awaitReport("the event", func(r subscribers.Report) bool { return r.Epoch == epoch && r.Types["a"].Published == 1 })
		stop()
		e.exec(e.Pool, `truncate mesh.topic, mesh.topic_event, mesh.topic_subscriber`)
	}
}

func TestTruncatedTablesStopNoSubscriber(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("c", oldest, "a")
	j := e.handle("c", "a")
	stop := e.relay()
	for i, tables := range []string{"mesh.topic_subscriber", "mesh.topic", "mesh.topic_event restart identity", "mesh.topic, mesh.topic_event"} {
		e.publish("a", 2*i+1, 2*i+1)
		j.expect(t, span(1, 2*i+1))
		if i%2 == 1 {
			stop()
		}
		e.exec(e.Pool, "truncate "+tables)
		if i%2 == 1 {
			stop = e.relay()
		}
		e.publish("a", 2*i+2, 2*i+2)
		j.expect(t, span(1, 2*i+2))
	}
}

func TestWrittenEventsGoOnWithoutGrantsOnTopics(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	role := scan[string](e, `select current_database() || '_relay'`)
	e.exec(e.Pool, strings.ReplaceAll(`create role ROLE; grant usage on schema mesh to ROLE; grant all on all tables in schema mesh to ROLE;
		grant all on all sequences in schema mesh to ROLE;
		revoke all on mesh.topic, mesh.topic_event, mesh.topic_subscriber, mesh.topic_scheduled from ROLE`, "ROLE", pgx.Identifier{role}.Sanitize()))
	e.subscribe("c", oldest, "a")
	j := e.handle("c", "a")
	e.publish("a", 2, 3)
	limited := meshtest.On(t, pgtest.Reopen(t, e.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["role"] = role }), e.NC)
	r, _ := limited.Relay(outbox.RelayConfig{})
	written := meshtest.Event("c")
	written.Type = "a"
	written.Payload = []byte("1")
	e.Write(written)
	j.expect(t, span(1, 1))
	meshtest.Await(t, "a report that has applied nothing", func() bool {
		reports, err := e.store.Reports(t.Context())
		return err == nil && len(reports) == 1 && reports[0].Index == 0
	})
	if err := r.Ready(); err != nil {
		t.Errorf("Ready returned %v, want nil", err)
	}
	e.exec(e.Pool, "grant all on all tables in schema mesh to "+pgx.Identifier{role}.Sanitize())
	j.expect(t, span(1, 3))
	e.awaitReport("the events", func(r subscribers.Report) bool { return r.Types["a"].Published == 2 })
}
