//go:build full

package delivery

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func TestNewEventsCauseNoScanForReplays(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		var transactions transactionCounter
		env, handled := restingRelay(t, func(c *pgx.ConnConfig) { c.Tracer = &transactions })
		for name, send := range map[string]func(context.Context, pgx.Tx) error{
			"Write": writeOrder,
			"Publish": func(ctx context.Context, tx pgx.Tx) error {
				_, err := outbox.New(nil).Publish(ctx, tx, createdOrders.New("O-1", 1))
				return err
			},
		} {
			counted := make(chan map[string]int)
			go func() { counted <- transactions.during(3 * time.Second) }()
			for range 50 {
				if err := outbox.New(env.Pool).InTx(t.Context(), send); err != nil {
					t.Fatal(err)
				}
				<-handled
				time.Sleep(60 * time.Millisecond)
			}
			scans := 0
			for statement, n := range <-counted {
				if strings.Contains(statement, "select r.seq, coalesce(r.next_retry_at") {
					scans += n
				}
			}
			if scans < 1 || scans > 8 {
				t.Errorf("%s: %d scans in 3 s with 50 events, want about two a second", name, scans)
			}
		}
	})
}

var createdOrders = mesh.Topic[int]{Type: "order.created", AggregateType: "order"}

func writeOrder(ctx context.Context, tx pgx.Tx) error {
	_, err := outbox.New(nil).Write(ctx, tx, createdOrders.For("orders").New("O-1", 1))
	return err
}

func TestReplayThatCommitsWithAnEventIsSentAtOnce(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, handled := restingRelay(t, func(*pgx.ConnConfig) {})
		for generation := 1; generation <= 5; generation++ {
			began := time.Now()
			err := outbox.New(env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(t.Context(), `update mesh.outbox set status = 'pending', tracked_status = 'replay', generation = $1
					where seq = 1 and pg_notify('mesh_outbox', '') is not null`, generation)
				if err != nil {
					return err
				}
				return writeOrder(t.Context(), tx)
			})
			if err != nil {
				t.Fatal(err)
			}
			<-handled
			if took := (<-handled).Sub(began); took > 50*time.Millisecond {
				t.Errorf("replay %d was handled after %s, want no more than the pause between two scans", generation, took)
			}
			time.Sleep(30 * time.Millisecond) // for the outcomes
		}
	})
}

func TestRetryThatIsDueJustAfterAnotherDoesNotWaitForTheProbe(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, handled := restingRelay(t, func(*pgx.ConnConfig) {})
		exec(t, env, `select mesh.write('orders', 'order.created', 'order', 'O-2', '1')`)
		<-handled
		time.Sleep(10 * time.Second)
		exec(t, env, `update mesh.outbox set status = 'failed', tracked_status = 'retry', generation = 1, next_retry_at = now() + (seq - 1) * interval '30 ms';
			notify mesh_outbox`)
		first := <-handled
		if gap := (<-handled).Sub(first); gap > 60*time.Millisecond {
			t.Errorf("the second retry was handled %s after the first, want about the pause between two scans", gap)
		}
	})
}

func TestOnlyOutcomesOfAFlowWaitForEachOtherAtALowRate(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		const steps, work = 3, 10 * time.Millisecond
		env, _ := restingRelay(t, func(*pgx.ConnConfig) {})
		box := outbox.New(env.Pool)
		def := flow.Definition[int]{Name: "sale"}
		var subs []mesh.Subscription
		for i := range steps {
			request := flow.Request[int, flow.None]{Consumer: "shop", Type: "step." + strconv.Itoa(i)}
			def.Steps = append(def.Steps, flow.Ask(request, func(n int) int { return n }))
			subs = append(subs, flow.Handle(box, request, func(context.Context, pgx.Tx, mesh.Delivery[int]) (flow.None, error) {
				time.Sleep(work)
				return flow.None{}, nil
			}))
		}
		sales := flow.New(box, def)
		plain := outbox.Handle(box, mesh.RawRoute("shop", "order.created"), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil })
		env.Handle(append(subs, sales.Subscription(), plain)...)
		time.Sleep(5 * time.Second)

		if err := box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error { return sales.Start(ctx, tx, "S-1", 1) }); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		var events, statements int
		err := env.Pool.QueryRow(t.Context(), `select count(settled_at), count(distinct settled_at) from mesh.outbox where aggregate_id = 'S-1'`).Scan(&events, &statements)
		if err != nil || events != 2*steps || statements != 1 {
			t.Errorf("%d events of the flow were settled at %d times (%v), want %d at once", events, statements, err, 2*steps)
		}

		id := env.Write(meshtest.Event("shop"))[0].Row.ID
		time.Sleep(work)
		if row, _ := env.Row(id); row.Status != outbox.StatusDispatched {
			t.Errorf("another event is %s after %s, want it settled", row.Status, work)
		}
	})
}
