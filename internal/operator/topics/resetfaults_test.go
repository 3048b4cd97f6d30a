//go:build full

package topics_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// filled returns an env with a relay, and three events in its read model.
func filled(t *testing.T, onReset func(*env) mesh.Subscription) (e *env, stop func()) {
	t.Helper()
	e = newEnv(t)
	e.relay()
	stop = e.serve(e.loyalty(mesh.FromOldest), onReset(e))
	e.publish(1, 3)
	e.expectSeen([2]int{1, 3})
	return e, stop
}

func (e *env) registration() subscribers.Subscriber {
	e.t.Helper()
	list, err := subscribers.Open(e.op.Mesh.JetStream(), e.op.Mesh.Names).Get(e.t.Context(), "loyalty")
	e.check(err)
	return list[0]
}

func (e *env) beginReset() <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := e.rebuild(topics.RebuildOptions{Reset: true})
		result <- err
	}()
	return result
}

// hold runs a statement in a transaction that lasts until end is called.
func (e *env) hold(statement string) (end func()) {
	e.t.Helper()
	tx, err := e.Pool.Begin(e.t.Context())
	e.check(err)
	end = func() { _ = tx.Rollback(context.Background()) }
	e.t.Cleanup(end)
	_, err = tx.Exec(e.t.Context(), statement)
	e.check(err)
	return end
}

func expectRefusal(t *testing.T, err error, text string) {
	t.Helper()
	if !errors.As(err, new(*mesh.ChangeError)) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want a refusal with %q", err, text)
	}
}

func TestResetLetsReadersPassWhileAReportIsOpen(t *testing.T) {
	t.Parallel()
	var timeout atomic.Pointer[string]
	e, _ := filled(t, func(e *env) mesh.Subscription {
		return outbox.OnReset(outbox.New(e.Pool), "loyalty", func(ctx context.Context, tx pgx.Tx) error {
			var setting string
			err := tx.QueryRow(ctx, `show lock_timeout`).Scan(&setting)
			timeout.Store(&setting)
			if err == nil {
				_, err = tx.Exec(ctx, `truncate seen`)
			}
			return err
		})
	})
	endReport := e.hold(`select from seen`)
	result := e.beginReset()
	meshtest.Await(t, "a try", func() bool { return timeout.Load() != nil })
	if got := *timeout.Load(); got != "250ms" {
		t.Fatalf("readers queue behind the emptying for %s", got)
	}
	meshtest.Await(t, "the try to give way", func() bool { return strings.Contains(e.registration().Reset.Error, "another transaction") })
	e.expectSeen([2]int{1, 3})
	endReport()
	e.check(<-result)
	e.AwaitCount(outbox.StatusDispatched, 6)
	e.expectSeen([2]int{1, 3})
}

func TestCancelledResetEmptiesNothing(t *testing.T) {
	t.Parallel()
	for name, hangs := range map[string]bool{"OnReset hangs": true, "OnReset is about to return": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cancelled := make(chan error, 1)
			var first sync.Once
			e, _ := filled(t, func(e *env) mesh.Subscription {
				return outbox.OnReset(outbox.New(e.Pool), "loyalty", func(ctx context.Context, tx pgx.Tx) error {
					_, err := tx.Exec(ctx, `truncate seen`)
					first.Do(func() {
						cancelled <- e.op.CancelReset(t.Context(), "loyalty")
						if hangs {
							<-ctx.Done()
						}
					})
					return err
				})
			})
			expectRefusal(t, e.op.CancelReset(t.Context(), "loyalty"), "no reset of loyalty waits")
			expectRefusal(t, <-e.beginReset(), "called off")
			e.check(<-cancelled)
			e.expectSeen([2]int{1, 3}) // this waits for the transaction's lock
			if problems := e.problems(); len(problems) > 0 || e.count("mesh.read_model where run = 0") != 1 {
				t.Fatalf("got the problems %+v, want none, and run 0", problems)
			}
			e.expectReset(1, topics.RebuildOptions{})
			expectRefusal(t, e.op.CancelReset(t.Context(), "loyalty"), "has emptied the read model")
		})
	}
}

func TestResetIsRepeatedAfterADeploy(t *testing.T) {
	t.Parallel()
	var mended atomic.Bool
	e, stop := filled(t, func(e *env) mesh.Subscription {
		return e.onReset(func() error {
			if !mended.Load() {
				return errors.New("not yet")
			}
			return nil
		})
	})
	if err := <-e.beginReset(); !errors.Is(err, topics.ErrUnfinished) {
		t.Fatalf("got %v, want ErrUnfinished", err)
	}
	mended.Store(true)
	e.AwaitCount(outbox.StatusDispatched, 6)
	stop()
	var handled atomic.Int32
	e.serve(e.loyalty(mesh.FromOldest, func(int) { handled.Add(1) }), e.onReset())
	e.expectReset(2, topics.RebuildOptions{})
	meshtest.Await(t, "the new handler to get the history", func() bool { return handled.Load() == 3 })
	e.expectSeen([2]int{1, 3})
}

func TestWaitDoesNotCountASupersededCopyAsHandled(t *testing.T) {
	t.Parallel()
	for name, noted := range map[string]bool{"first delivery": false, "its outcome was lost": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e, ctx := newEnv(t), t.Context()
			e.relay()
			e.serve(e.loyalty(mesh.FromOldest), e.onReset())
			_, err := engine.Of(e.op.Mesh).Registry.PauseSubscription(ctx, "loyalty", time.Now().Add(time.Hour), "")
			e.check(err)
			e.publish(1, 1)
			e.AwaitCount(outbox.StatusDispatching, 1)
			var published, copied string
			e.check(e.Pool.QueryRow(ctx, `select headers ->> $1, id::text from mesh.outbox`, mesh.PublishedIDHeader).Scan(&published, &copied))
			if noted {
				e.exec(`insert into mesh.inbox (subscription, consumer, event_type, key, event_id) select consumer, consumer, event_type, '#' || id, id from mesh.outbox`)
			}
			letRelayLearn := e.hold(`select pg_advisory_xact_lock('mesh.topic'::regclass::oid::int, 2)`)
			_, err = e.rebuild(topics.RebuildOptions{Reset: true, Force: true})
			e.check(err)
			e.resume()
			e.AwaitCount(outbox.StatusDispatched, 1)

			box := outbox.New(e.Pool)
			var got outbox.WaitResult
			meshtest.Await(t, "a look at the event", func() bool {
				brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
				defer cancel()
				got, _ = box.Wait(brief, published, "loyalty")
				return len(got.Consumers) > 0
			})
			if got.State != outbox.Waiting {
				t.Fatalf("the event is %s, although the read model has %d rows", got.State, e.count("seen"))
			}
			if got, err := box.Wait(ctx, copied, ""); err != nil || got.State != outbox.Skipped {
				t.Errorf("the copy: got %+v and error %v, want it skipped", got, err)
			}
			letRelayLearn()
			if got, err := box.Wait(ctx, published, "loyalty"); err != nil || got.State != outbox.Handled || e.count("seen") != 1 {
				t.Errorf("got %+v, error %v and %d rows, want the event handled", got, err, e.count("seen"))
			}
		})
	}
}

func TestOutboxThatMissedARebuildAfterALostStoreRepeatsNothing(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	away := e.another()
	stopRelay, stopAway := e.relay(), away.relay()
	stopHandler := e.serve(e.loyalty(mesh.FromOldest))
	_, err := engine.Of(e.op.Mesh).Registry.PauseSubscription(t.Context(), "loyalty", time.Now().Add(time.Hour), "")
	e.check(err)
	e.publish(1, 1)
	away.publish(100, 399)
	meshtest.Await(t, "the copies", func() bool { return away.count("mesh.outbox") == 300 })
	stopHandler()
	stopRelay()
	stopAway()

	_, empty := natstest.Start(t)
	e = envOf(t, meshtest.On(t, e.Pool, empty))
	away = envOf(t, meshtest.On(t, away.Pool, empty))
	e.relay()
	e.serve(e.loyalty(mesh.FromOldest))
	e.awaitPublished(1)
	e.expectRebuilt(1)
	e.exec(`truncate seen`)
	e.resume()
	away.relay()
	meshtest.Await(t, "both runs to be settled", func() bool { return away.count("mesh.outbox where settled_at is not null") == 600 })
	e.expectSeen([2]int{1, 1}, [2]int{100, 399})
}

// A lossyDialer loses one write whenever lose is set, as happens to a request whose leader dies.
type lossyDialer struct{ lose atomic.Bool }

func (d *lossyDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	return lossyConn{conn, &d.lose}, err
}

type lossyConn struct {
	net.Conn
	lose *atomic.Bool
}

func (c lossyConn) Write(p []byte) (int, error) {
	if c.lose.Swap(false) {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestResetOutlastsRequestsThatNATSDoesNotAnswer(t *testing.T) {
	t.Parallel()
	var dialer lossyDialer
	server, shared := natstest.Start(t)
	e := envOf(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shared))
	e.relay()
	e.serve(e.loyalty(mesh.FromOldest), e.onReset(func() error { dialer.lose.Store(true); return nil }))
	e.publish(1, 1)
	e.awaitPublished(1)
	nc, err := nats.Connect(server.URL(), nats.SetCustomDialer(&dialer))
	e.check(err)
	defer nc.Close()
	e.op.Mesh, err = mesh.New(nc, e.Mesh)
	e.check(err)
	e.expectReset(1, topics.RebuildOptions{})
}

func TestOfTwoResetsAtOnceOneNamesTheOther(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	stop := e.relay()
	e.serve(e.loyalty(mesh.FromOldest), e.onReset())
	e.publish(1, 1)
	e.awaitPublished(1)
	stop() // so that the first still waits for the counts
	first := e.beginReset()
	meshtest.Await(t, "the first survey", func() bool { return e.registration().Survey.ID != "" })
	second := e.beginReset()
	expectRefusal(t, <-first, "somebody else")
	e.relay()
	e.check(<-second)
}

func TestResetNeedsOnResetOnTheHandlersDatabase(t *testing.T) {
	t.Parallel()
	e, stop := filled(t, func(e *env) mesh.Subscription { return e.another().onReset() })
	if err := <-e.beginReset(); !errors.Is(err, topics.ErrUnfinished) || !strings.Contains(err.Error(), "not on the database of its handlers") {
		t.Fatalf("got %v, want the mistake named", err)
	}
	stop()

	second, err := pgxpool.NewWithConfig(t.Context(), e.Pool.Config())
	e.check(err)
	t.Cleanup(second.Close)
	e.serve(e.loyalty(mesh.FromOldest), outbox.OnReset(outbox.New(second), "loyalty", func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `delete from seen`)
		return err
	}))
	e.AwaitCount(outbox.StatusDispatched, 6)
	e.expectSeen([2]int{1, 3})
}

func TestResetFailsIfRowSecurityHidesTheReadModel(t *testing.T) {
	t.Parallel()
	var statement atomic.Value
	statement.Store(`delete from seen`)
	e, _ := filled(t, func(e *env) mesh.Subscription {
		return outbox.OnReset(outbox.New(e.Pool), "loyalty", func(ctx context.Context, tx pgx.Tx) error {
			// Policies do not bind the tests' own user.
			_, err := tx.Exec(ctx, `set local role service_`+e.Pool.Config().ConnConfig.Database+`; `+statement.Load().(string)+`; reset role`)
			return err
		})
	})
	role := "service_" + e.Pool.Config().ConnConfig.Database
	_, err := e.Pool.Exec(t.Context(), `create role `+role+`; grant all on seen to `+role+`; alter table seen enable row level security`)
	e.check(err)
	t.Cleanup(func() { _, _ = e.Pool.Exec(context.Background(), `drop owned by `+role+`; drop role `+role) })

	_, err = e.rebuild(topics.RebuildOptions{Reset: true})
	if err == nil || !strings.Contains(err.Error(), "use truncate") {
		t.Fatalf("got %v, want a failure with a remedy", err)
	}
	e.expectSeen([2]int{1, 3})

	statement.Store(`truncate seen`)
	e.AwaitCount(outbox.StatusDispatched, 6)
	e.expectSeen([2]int{1, 3})
}
