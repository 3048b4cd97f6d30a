//go:build full

package delivery

import (
	"context"
	"net"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Shopify/toxiproxy/v2"
	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// takeOver is what another relay does, until the lease is given back.
func takeOver(t *testing.T, env *meshtest.Env) (giveBack func()) {
	t.Helper()
	lasts := (2 * fixture.LeaseTime).Seconds() // the longest lease that is not void
	exec(t, env, `update mesh.meta set lease_holder = 'another', lease_epoch = lease_epoch + 1, lease_until = clock_timestamp() + $1 * interval '1 s'`, lasts)
	ctx := t.Context()
	stop := make(chan struct{})
	done := make(chan struct{})
	go func() { // it renews, too
		defer close(done)
		for {
			select {
			case <-stop:
				return
			case <-ctx.Done():
				return
			case <-time.After(time.Second):
			}
			_, _ = env.Pool.Exec(ctx, `update mesh.meta set lease_until = clock_timestamp() + $1 * interval '1 s' where lease_holder = 'another'`, lasts) // fails at the end of a failed test
		}
	}()
	return func() {
		close(stop)
		<-done
		exec(t, env, `update mesh.meta set lease_holder = null, lease_until = null`)
	}
}

// A relay that was overtaken while it stood still changes no row, whatever it still has in its hands.
func TestFormerHolderOfTheLeaseWritesNothing(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	relay, _ := env.Relay(outbox.RelayConfig{})
	fixture.LeaveInStream(t, env, "orders", 3)
	giveBack := takeOver(t, env)
	ids := scan[[]string](t, env, `select array_agg(id::text) from mesh.outbox`)
	// An outcome, an unknown consumer's event (which it would set aside), and one that can never be published.
	fixture.Settle(t, env, "one", wire.Outcome{EventID: ids[0], Attempt: 1})
	env.Write(meshtest.Event("nobody"), meshtest.Event("orders"))
	meshtest.Await(t, "the relay to notice", func() bool { return !relay.Stats().Active })
	if n := scan[int](t, env, `select count(*) from mesh.outbox where status = 'dispatched' or tracked_status is not null and consumer = 'nobody'`); n > 0 {
		t.Errorf("it wrote %d rows", n)
	}
	giveBack()
	env.AwaitStatus(ids[0], outbox.StatusDispatched)
	meshtest.Await(t, "the rest to be published", func() bool { return env.Count(outbox.StatusDispatching) == 3 })
}

// Postgres that does not answer in time costs the lease, before another relay can have it.
func TestLeaseThatIsNotRenewedIsGivenUp(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		relay, _ := env.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the relay", func() bool { return relay.Stats().Active })
		tx, err := env.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback(t.Context()) // in case the test fails
		if _, err := tx.Exec(t.Context(), `select from mesh.meta for update`); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the relay to give up", func() bool { return !relay.Stats().Active })
		fixture.Rollback(t, tx)
		meshtest.Await(t, "the relay to be back", func() bool { return relay.Stats().Active })
	})
}

// The clock of the database is set back by an hour: the lease seems to last for that long.
func TestLeaseOfAClockThatWasSetBackIsVoid(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	exec(t, env, `update mesh.meta set lease_holder = 'another', lease_epoch = 7, lease_until = clock_timestamp() + interval '1 h'`)
	relay, _ := env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay", func() bool { return relay.Stats().Active })
	if epoch := scan[int](t, env, `select lease_epoch from mesh.meta`); epoch != 8 {
		t.Errorf("epoch %d", epoch)
	}
}

// A relay that is cut off from NATS while it holds the lease leaves the work to one that is not.
func TestRelayThatIsCutOffFromNATSGivesUpTheLease(t *testing.T) {
	t.Parallel()
	server := natstest.Child(t)
	url, err := url.Parse(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	proxy := toxiproxy.NewProxy(toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop()), "nats", "127.0.0.1:0", url.Host)
	if err := proxy.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Stop)
	connect := func(url string) *nats.Conn {
		nc, err := mesh.Connect(url)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		return nc
	}
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), connect(server.URL()))
	var s fixture.Sink
	env.Handle(s.On("orders"))
	far := *env
	far.NC = connect("nats://" + proxy.Listen)
	cutOff, _ := far.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the first relay", func() bool { return cutOff.Stats().Active })
	near, _ := env.Relay(outbox.RelayConfig{})
	proxy.Stop()
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatched)
	meshtest.Await(t, "the one that is cut off to have stopped", func() bool { return near.Stats().Active && !cutOff.Stats().Active })
}

// A relay whose Postgres hangs does not sit on outcomes that its successor could settle, nor when it is to stop.
func TestRelayWhosePostgresHangsLetsGoOfOutcomes(t *testing.T) {
	t.Parallel()
	for name, stopped := range map[string]bool{"at work": false, "when it is to stop": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			faketime.Run(t, meshtest.Migrate, func(t *testing.T) { letGoOfOutcomes(t, stopped) })
		})
	}
}

// A hangingConn loses everything, in both directions, once hangs is set.
type hangingConn struct {
	net.Conn
	hangs *atomic.Bool
}

func (c hangingConn) Write(p []byte) (int, error) {
	if c.hangs.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c hangingConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.hangs.Load() {
			return n, err
		}
	}
}

func letGoOfOutcomes(t *testing.T, stopped bool) {
	env := meshtest.New(t)
	var hangs atomic.Bool
	far := *env
	far.Pool = pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) {
		dial := c.DialFunc
		c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return hangingConn{conn, &hangs}, err
		}
	})
	hung, stop := far.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the first relay", func() bool { return hung.Stats().Active })
	near, _ := env.Relay(outbox.RelayConfig{})
	running, goOn := make(chan struct{}), make(chan struct{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		close(running)
		<-goOn
		return nil
	}))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	<-running
	hangs.Store(true)
	close(goOn) // the outcome reaches the relay that hangs
	ended := make(chan struct{})
	if stopped {
		js := fixture.RelayJetStream(t, env.NC)
		durable := mesh.Names{}.OutcomesDurable(scan[string](t, env, `select source_id::text from mesh.meta`))
		meshtest.Await(t, "the outcome to reach it", func() bool {
			info, err := js.ConsumerInfo("MESH_OUTCOMES", durable)
			return err == nil && info.NumAckPending > 0
		})
		go func() { stop(); close(ended) }()
	} else {
		close(ended)
	}
	meshtest.Await(t, "the one that hangs to have stopped", func() bool {
		select {
		case <-ended:
			return near.Stats().Active && !hung.Stats().Active
		default:
			return false
		}
	})
	env.AwaitStatus(id, outbox.StatusDispatched)
}

// To look through a large backlog takes longer than a lease lasts.
func TestLeaseIsRenewedWhileTheRelayOpens(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		id := env.Write(meshtest.Event("orders"))[0].Row.ID
		slow, err := env.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer slow.Rollback(context.Background())
		if _, err := slow.Exec(t.Context(), `lock table mesh.outbox in access exclusive mode`); err != nil {
			t.Fatal(err)
		}
		relay, _ := env.Relay(outbox.RelayConfig{})
		lease := func(what string) (value string) {
			t.Helper()
			if err := env.Pool.QueryRow(t.Context(), `select coalesce((`+what+`)::text, '') from mesh.meta`).Scan(&value); err != nil {
				t.Fatal(err)
			}
			return value
		}
		meshtest.Await(t, "a lease", func() bool { return lease("lease_until") != "" })
		first := lease("lease_until")
		meshtest.Await(t, "the time of the first lease to be over", func() bool { return lease("clock_timestamp() > '"+first+"'") == "true" })
		if lease("lease_until > clock_timestamp()") != "true" || lease("lease_epoch") != "1" || relay.Stats().Active {
			t.Errorf("lease until %s, epoch %s, %+v; want an unexpired lease of epoch 1, and this relay not active", lease("lease_until"), lease("lease_epoch"), relay.Stats())
		}
		if err := slow.Rollback(t.Context()); err != nil {
			t.Fatal(err)
		}
		env.Handle((&fixture.Sink{}).On("orders"))
		env.AwaitStatus(id, outbox.StatusDispatched)
		if epoch := lease("lease_epoch"); epoch != "1" {
			t.Errorf("epoch %s", epoch)
		}
	})
}
