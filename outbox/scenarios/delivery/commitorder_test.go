//go:build full

package delivery

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

var priced = mesh.Topic[int]{Type: "product.priced", AggregateType: "product"}

// A priceWriter adds an event for a product to a table.
type priceWriter struct {
	table string
	add   func(ctx context.Context, tx pgx.Tx, product string, price int) error
}

var priceWriters = map[string]priceWriter{
	"Write": {"outbox", func(ctx context.Context, tx pgx.Tx, product string, price int) error {
		_, err := outbox.New(nil).Write(ctx, tx, priced.For("prices").New(product, price))
		return err
	}},
	"Publish": {"topic_event", func(ctx context.Context, tx pgx.Tx, product string, price int) error {
		_, err := outbox.New(nil).Publish(ctx, tx, priced.New(product, price))
		return err
	}},
	"write in SQL": {"outbox", func(ctx context.Context, tx pgx.Tx, product string, price int) error {
		_, err := tx.Exec(ctx, `select mesh.write('prices', 'product.priced', 'product', $1, $2::text)`, product, strconv.Itoa(price))
		return err
	}},
	"publish in SQL": {"topic_event", func(ctx context.Context, tx pgx.Tx, product string, price int) error {
		_, err := tx.Exec(ctx, `select mesh.publish('product.priced', 'product', $1, $2::text)`, product, strconv.Itoa(price))
		return err
	}},
}

// pricesBySeq lists a product's events as the relay will read them.
func (w priceWriter) pricesBySeq(t *testing.T, env *meshtest.Env, product string) []int {
	return fixture.Scan[[]int](t, env, `select array(select convert_from(payload, 'UTF8')::int from mesh.`+w.table+` where aggregate_id = $1 order by seq)`, product)
}

func TestEventsAreNumberedInTheOrderOfTheirCommits(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	for name, w := range priceWriters {
		for _, level := range []pgx.TxIsoLevel{pgx.ReadCommitted, pgx.RepeatableRead, pgx.Serializable} {
			t.Run(fmt.Sprint(name, " at ", level), func(t *testing.T) {
				ctx, product := t.Context(), t.Name()
				add := func(tx pgx.Tx, prices ...int) {
					for _, price := range prices {
						fixture.RequireNoError(t, w.add(ctx, tx, product, price))
					}
				}
				commit := func(in interface {
					Begin(context.Context) (pgx.Tx, error)
				}, prices ...int) {
					tx, err := in.Begin(ctx)
					fixture.RequireNoError(t, err)
					defer tx.Rollback(ctx)
					add(tx, prices...)
					fixture.RequireNoError(t, tx.Commit(ctx))
				}
				commit(env.Pool, 1)
				fixture.RequireNoError(t, pgx.BeginTxFunc(ctx, env.Pool, pgx.TxOptions{IsoLevel: level}, func(last pgx.Tx) error {
					add(last, 5)
					commit(last, 6, 7) // a savepoint
					commit(env.Pool, 2, 3)
					add(last, 8)
					commit(env.Pool, 4)
					add(last, 9)
					return nil
				}))
				if got, want := w.pricesBySeq(t, env, product), []int{1, 2, 3, 4, 5, 6, 7, 8, 9}; !slices.Equal(got, want) {
					t.Errorf("got the order %v, want %v", got, want)
				}
			})
		}
	}
}

func TestEventKeepsItsNumberUnlessItsAggregateWasOvertaken(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var written []outbox.Written
	write := func(tx pgx.Tx) error {
		more, err := outbox.New(nil).Write(t.Context(), tx, priced.For("prices").New("P-1", 1), priced.For("prices").New("P-1", 2))
		written = append(written, more...)
		return err
	}
	fixture.RequireNoError(t, pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
		fixture.RequireNoError(t, write(tx))
		env.Write(priced.For("prices").New("P-2", 1))
		return pgx.BeginFunc(t.Context(), tx, write)
	}))
	for _, w := range written {
		if row, _ := env.Row(w.Row.ID); row.Seq != w.Row.Seq {
			t.Errorf("an event went from %d to %d", w.Row.Seq, row.Seq)
		}
	}
}

// Requests publish first, and then wait for their product's lock. An advisory lock lets them go on at repeatable read.
func TestOrderedSubscriberEndsOnTheLastCommit(t *testing.T) {
	t.Parallel()
	const products, requests = 10, 6
	for name, w := range priceWriters {
		for _, level := range []pgx.TxIsoLevel{pgx.ReadCommitted, pgx.RepeatableRead} {
			t.Run(fmt.Sprint(name, " at ", level), func(t *testing.T) {
				t.Parallel()
				env := meshtest.New(t)
				var mu sync.Mutex
				committed, handled := map[string][]int{}, map[string][]int{}
				note := func(in map[string][]int, product string, price int) {
					mu.Lock()
					defer mu.Unlock()
					in[product] = append(in[product], price)
				}
				sub := mesh.Handle(priced.Subscriber("prices", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[int]) error {
					note(handled, d.AggregateID, d.Data)
					return nil
				})
				m, _ := env.Handle(sub)
				fixture.RequireNoError(t, engine.Of(m).WaitStarted(t.Context()))
				env.Relay(outbox.RelayConfig{})

				var all errgroup.Group
				all.SetLimit(3)
				for n := range products * requests {
					product := strconv.Itoa(n / requests)
					all.Go(func() error {
						return pgx.BeginTxFunc(t.Context(), env.Pool, pgx.TxOptions{IsoLevel: level}, func(tx pgx.Tx) error {
							if err := w.add(t.Context(), tx, product, n); err != nil {
								return err
							}
							_, err := tx.Exec(t.Context(), `select pg_sleep($1), pg_advisory_xact_lock($2)`, float64(2-n%3)/200, n/requests)
							note(committed, product, n)
							return err
						})
					})
				}
				fixture.RequireNoError(t, all.Wait())
				env.AwaitCount(outbox.StatusDispatched, products*requests)
				mu.Lock()
				defer mu.Unlock()
				for product, want := range committed {
					if !slices.Equal(handled[product], want) {
						t.Errorf("product %s: handled %v, committed %v", product, handled[product], want)
					}
				}
			})
		}
	}
}

// A search at commit would take predicate locks, which make such writers fail.
func TestSerializableWritersOfOneAggregateAllCommit(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	for name, w := range priceWriters {
		var open []pgx.Tx
		for price := range 3 {
			tx := fixture.Begin(t, env.Pool)
			_, err := tx.Exec(t.Context(), `set transaction isolation level serializable`)
			fixture.RequireNoError(t, err)
			fixture.RequireNoError(t, w.add(t.Context(), tx, name, price))
			open = append(open, tx)
		}
		for _, tx := range slices.Backward(open) {
			fixture.RequireNoError(t, tx.Commit(t.Context()))
		}
		if got, want := w.pricesBySeq(t, env, name), []int{2, 1, 0}; !slices.Equal(got, want) {
			t.Errorf("%s: got the order %v, want %v", name, got, want)
		}
	}
}

// The plans are made while the tables are empty. The work is counted in rows.
func TestCommitOfManyEventsOfOneAggregateTakesLinearWork(t *testing.T) {
	t.Parallel()
	const n = 1000
	for _, name := range []string{"Write", "Publish"} {
		env, w := meshtest.New(t), priceWriters[name]
		fixture.Exec(t, env, `analyze mesh.outbox, mesh.topic_event`)
		tx := fixture.Begin(t, env.Pool)
		for price := range n {
			fixture.RequireNoError(t, w.add(t.Context(), tx, "P-1", price+1))
		}
		fixture.RequireNoError(t, pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error { return w.add(t.Context(), tx, "P-1", 0) }))
		_, err := tx.Exec(t.Context(), `set constraints all immediate`)
		fixture.RequireNoError(t, err)
		var read int
		err = tx.QueryRow(t.Context(), `select sum(pg_stat_get_xact_tuples_returned(oid)) from pg_class
			where relnamespace = 'mesh'::regnamespace and starts_with(relname, $1)`, w.table).Scan(&read)
		fixture.RequireNoError(t, err)
		if read < n || read > 10*n {
			t.Errorf("%s: the transaction has read %d rows for %d events", name, read, n)
		}
		fixture.RequireNoError(t, tx.Commit(t.Context()))
		if got := w.pricesBySeq(t, env, "P-1"); len(got) != n+1 || !slices.IsSorted(got) {
			t.Errorf("%s: got the order %v", name, got)
		}
	}
}

func TestMovedEventFiresTheUsersTrigger(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	fixture.Exec(t, env, `create table audit (id uuid);
		create function audit() returns trigger language plpgsql as 'begin insert into audit values (new.id); return null; end';
		create trigger audit after update on mesh.outbox for each row execute function audit()`)
	tx := fixture.Begin(t, env.Pool)
	_, err := tx.Exec(t.Context(), `create temp table audit (id uuid) on commit drop; set local search_path = pg_temp`)
	fixture.RequireNoError(t, err)
	fixture.RequireNoError(t, priceWriters["Write"].add(t.Context(), tx, "P-1", 2))
	env.Write(priced.For("prices").New("P-1", 1))
	fixture.RequireNoError(t, tx.Commit(t.Context()))
	if n := fixture.Scan[int](t, env, `select count(*) from public.audit`); n != 1 {
		t.Errorf("the trigger has noted %d updates, want 1", n)
	}
}

func TestAnotherTableCannotMoveAnEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	written := env.Write(priced.For("prices").New("P-1", 1))[0].Row
	fixture.Exec(t, env, `create table public.outbox (seq bigint, created_at timestamptz);
		create trigger moves after insert on public.outbox for each row execute function mesh.keep_commit_order()`)
	fixture.Exec(t, env, `begin isolation level repeatable read; insert into public.outbox values (0, now()); commit`)
	if row, _ := env.Row(written.ID); row.Seq != written.Seq {
		t.Errorf("the event went from %d to %d", written.Seq, row.Seq)
	}
}
