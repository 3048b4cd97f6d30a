package bench

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/saga"
)

// A sagaVariant is one of the compared ways to commit an order. Its function commits order number n.
type sagaVariant struct {
	name string
	do   func(ctx context.Context, n int) error
}

// sagaOrder is the benchmark's aggregate. Its saga reserves stock and charges a card.
type sagaOrder struct {
	saga.AggregateRoot
	id string
}

// The saga's two requests and its one result, in realistic sizes.
type (
	reserve struct{ Item, Note string }
	charge  struct {
		Cents int
		Card  string
	}
	receipt struct{ Number string }
)

// sagaVariants returns the variants to compare, and creates their tables if needed.
func (b *bench) sagaVariants(ctx context.Context, pool *pgxpool.Pool) ([]sagaVariant, error) {
	if _, err := pool.Exec(ctx, b.schemaSQL(`
		create table if not exists {{schema}}.bench_order (id text primary key, answers text not null);
		create table if not exists {{schema}}.bench_call (id text, seq int, request json not null, primary key (id, seq))`)); err != nil {
		return nil, fmt.Errorf("create tables: %w", err)
	}
	save := func(ctx context.Context, tx pgx.Tx, id string) error {
		_, err := tx.Exec(ctx, b.schemaSQL(`insert into {{schema}}.bench_order (id, answers) values ($1, '')`), id)
		return err
	}
	execute := func(way string, durable bool) (sagaVariant, error) {
		// No saga fails here, so no relay runs. The log level hides the warning about the missing relay.
		x, err := saga.New(saga.Config{Pool: pool, Schema: b.Schema, Registry: idleActions(), InMemory: !durable, Logger: b.Logger.Level(zerolog.ErrorLevel)})
		return sagaVariant{way, func(ctx context.Context, n int) error {
			return saga.Execute(ctx, x, saga.Work[*sagaOrder]{
				Aggregate: &sagaOrder{id: fmt.Sprintf("%s-%d", way, n)},
				Logic: func(_ context.Context, o *sagaOrder) error {
					o.Require(reserve{"pen", "as soon as it is there"}, charge{1290, "4242"})
					o.Raise(b.event(way, n))
					return nil
				},
				Save: func(ctx context.Context, tx pgx.Tx, o *sagaOrder) error { return save(ctx, tx, o.id) },
			})
		}}, err
	}
	durable, err := execute("durable", true)
	if err != nil {
		return nil, err
	}
	memory, err := execute("memory", false)
	if err != nil {
		return nil, err
	}
	business := func(ctx context.Context, way string, n int) error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			if err := save(ctx, tx, fmt.Sprintf("%s-%d", way, n)); err != nil {
				return err
			}
			_, err := b.writer().Write(ctx, tx, b.event(way, n))
			return err
		})
	}
	commits := func(ctx context.Context, n int) error {
		for seq, request := range []string{`{"Item":"pen","Note":"as soon as it is there"}`, `{"Cents":1290,"Card":"4242"}`} {
			if _, err := pool.Exec(ctx, b.schemaSQL(`insert into {{schema}}.bench_call (id, seq, request) values ($1, $2, $3)`),
				fmt.Sprintf("commits-%d", n), seq, request); err != nil {
				return err
			}
		}
		return business(ctx, "commits", n)
	}
	return []sagaVariant{
		durable, {"commits", commits}, memory,
		{"business", func(ctx context.Context, n int) error { return business(ctx, "business", n) }},
	}, nil
}

// idleActions returns a registry whose actions do nothing.
func idleActions() *saga.Registry {
	reg := new(saga.Registry)
	saga.MustRegister(reg, saga.Action[*sagaOrder, reserve, struct{}]{
		Code:       "reserve-stock",
		Forward:    func(context.Context, saga.Key, *sagaOrder, reserve) (none struct{}, err error) { return none, nil },
		Compensate: func(context.Context, saga.Key, reserve, *struct{}) error { return nil },
	})
	saga.MustRegister(reg, saga.Action[*sagaOrder, charge, receipt]{
		Code:       "charge-card",
		Forward:    func(context.Context, saga.Key, *sagaOrder, charge) (receipt, error) { return receipt{"R-1"}, nil },
		Compensate: func(context.Context, saga.Key, charge, *receipt) error { return nil },
	})
	return reg
}
