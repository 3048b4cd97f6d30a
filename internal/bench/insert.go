package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// insert measures the rate of transactions that write one event each.
func (b *bench) insert(ctx context.Context, _ *phase) (err error) {
	if err := b.warmPool(ctx); err != nil {
		return err
	}
	commit := func(key string, n int) (float64, error) {
		return commitWhile(func(i int) bool { return i < n }, func(i int) error { return b.write(ctx, b.service.pool, b.event(key, i)) })
	}
	if _, err := commit("warm", insertConnections); err != nil { // prepares the statement
		return err
	}
	if err := b.vacuumAndCheckpoint(ctx); err != nil {
		return err
	}
	if b.result.Insert, err = commit("insert", min(b.Events, maxInserts)); err != nil {
		return err
	}
	b.logf("insert_per_s %.0f", b.result.Insert)
	return nil
}

// warmPool opens the pool's connections, so that measurements do not include connecting.
func (b *bench) warmPool(ctx context.Context) error {
	for range insertConnections {
		conn, err := b.service.pool.Acquire(ctx)
		if err != nil {
			return fmt.Errorf("connect to Postgres: %w", err)
		}
		defer conn.Release()
	}
	return nil
}

// commitWhile runs numbered transactions, insertConnections at a time, and returns their rate.
func commitWhile(more func(i int) bool, commit func(i int) error) (float64, error) {
	var next, done atomic.Int64
	group, failed := errgroup.WithContext(context.Background())
	began := time.Now()
	for range insertConnections {
		group.Go(func() error {
			for i := int(next.Add(1) - 1); more(i) && failed.Err() == nil; i = int(next.Add(1) - 1) {
				if err := commit(i); err != nil {
					return err
				}
				done.Add(1)
			}
			return nil
		})
	}
	err := group.Wait()
	return perSecond(int(done.Load()), time.Since(began)), err
}

type beginner interface {
	Begin(ctx context.Context) (pgx.Tx, error)
}

// write commits an event in a transaction of its own.
func (b *bench) write(ctx context.Context, db beginner, e mesh.Event) error {
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		_, err := b.writer().Write(ctx, tx, e)
		return err
	})
}

// fill commits a backlog of n events.
func (b *bench) fill(ctx context.Context, phase string, n int) error {
	first := int(b.firstRow) // keeps idempotency keys unique across backlogs
	return b.fillWith(ctx, n, func(i int) mesh.Event { return b.event(phase, first+i) })
}

func (b *bench) fillWith(ctx context.Context, n int, event func(i int) mesh.Event) error {
	const maxEvents, maxBytes = 500, 8 << 20
	batch := max(1, min(maxEvents, maxBytes/b.Payload))
	group, filling := errgroup.WithContext(ctx)
	group.SetLimit(fillConnections)
	for from := 0; from < n && filling.Err() == nil; from += batch {
		var events []mesh.Event
		for i := from; i < min(from+batch, n); i++ {
			events = append(events, event(i))
		}
		group.Go(func() error {
			return pgx.BeginFunc(filling, b.pool, func(tx pgx.Tx) error {
				_, err := b.writer().Write(filling, tx, events...)
				return err
			})
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	b.logf("a backlog of %d events is committed", n)
	return b.vacuumAndCheckpoint(ctx)
}

// event returns the i-th event of a phase. Like a service's events, it has an idempotency key, which costs a header and
// an entry in a unique index.
func (b *bench) event(phase string, i int) mesh.Event {
	return mesh.Event{
		Consumer: consumer, Type: "order.created", AggregateType: "order", AggregateID: fmt.Sprintf("ORDER-%d", i),
		IdempotencyKey: fmt.Sprintf("%s:order:create:%s-%d", consumer, phase, i),
		Payload:        b.payload,
	}
}

// payload returns a JSON string of size bytes, at least 2. Its letters are random, because Postgres compresses values
// larger than 2 kB.
func payload(size int) []byte {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	random := rand.New(rand.NewPCG(1, 2))
	doc := make([]byte, size)
	for i := range doc {
		doc[i] = letters[random.IntN(len(letters))]
	}
	doc[0], doc[size-1] = '"', '"'
	return doc
}

// writer returns a client that writes in the benchmark's own transactions.
func (b *bench) writer() outbox.Client[pgx.Tx] { return outbox.New(nil).WithSchema(b.Schema) }
