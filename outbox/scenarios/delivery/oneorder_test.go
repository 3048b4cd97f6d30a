//go:build full

package delivery

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

var repriced = mesh.Topic[int]{Type: "product.repriced", AggregateType: "product"}

// A priceList is a subscriber with no option, which notes each product's prices as it gets them.
type priceList struct {
	*meshtest.Env
	t *testing.T

	mu      sync.Mutex
	handled map[string][]int
	fails   func(attempt, price int) bool
}

// startPriceList returns once the relay knows the subscriber, and has stopped again.
func startPriceList(t *testing.T, change ...func(*mesh.Subscription)) *priceList {
	l := newPriceList(t)
	sub := l.subscribe(change...)
	_, stop := l.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to know the subscriber", func() bool {
		return fixture.Scan[bool](t, l.Env, `select (select count(*) = 2 from mesh.topic_subscriber) and ('prices' = any(ordered_consumers)) <> $1 from mesh.meta`, sub.Unordered)
	})
	stop()
	return l
}

func newPriceList(t *testing.T) *priceList {
	return &priceList{Env: meshtest.New(t), t: t, handled: map[string][]int{}}
}

func (l *priceList) subscribe(change ...func(*mesh.Subscription)) mesh.Subscription {
	note := func(_ context.Context, d mesh.Delivery[int]) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.fails != nil && l.fails(d.Attempt, d.Data) {
			return mesh.RetryAfter(5*time.Millisecond, errors.New("try again"))
		}
		l.handled[d.AggregateID] = append(l.handled[d.AggregateID], d.Data)
		return nil
	}
	sub := mesh.Handle(priced.Subscriber("prices", mesh.FromOldest), note)
	for _, set := range change {
		set(&sub)
	}
	m, _ := l.Handle(sub, mesh.Handle(repriced.Subscriber("prices", mesh.FromOldest), note))
	fixture.RequireNoError(l.t, engine.Of(m).WaitStarted(l.t.Context()))
	return sub
}

// add adds a product's event: w is written and p published, and W and P are the same through SQL. d and e are debounced
// events of another type, written and published.
func (l *priceList) add(ctx context.Context, tx pgx.Tx, kind rune, product string, price int) (err error) {
	debounced := repriced.New(product, price)
	debounced.Debounce.Quiet = time.Hour
	switch kind {
	case 'd':
		debounced.Consumer = "prices"
		_, err = outbox.New(nil).Write(ctx, tx, debounced)
	case 'e':
		_, err = outbox.New(nil).Publish(ctx, tx, debounced)
	default:
		err = priceWriters[map[rune]string{'w': "Write", 'p': "Publish", 'W': "write in SQL", 'P': "publish in SQL"}[kind]].add(ctx, tx, product, price)
	}
	return err
}

// commit runs a transaction for each word of the script, and numbers the events from 1.
func (l *priceList) commit(level pgx.TxIsoLevel, product, script string) (prices []int) {
	for word := range strings.FieldsSeq(script) {
		fixture.RequireNoError(l.t, pgx.BeginTxFunc(l.t.Context(), l.Pool, pgx.TxOptions{IsoLevel: level}, func(tx pgx.Tx) (err error) {
			for _, kind := range word {
				prices = append(prices, len(prices)+1)
				err = errors.Join(err, l.add(l.t.Context(), tx, kind, product, len(prices)))
			}
			return err
		}))
	}
	return prices
}

func (l *priceList) expect(want map[string][]int) {
	l.t.Helper()
	total := 0
	for _, prices := range want {
		total += len(prices)
	}
	l.AwaitCount(outbox.StatusDispatched, total)
	l.mu.Lock()
	defer l.mu.Unlock()
	for product, prices := range want {
		if !slices.Equal(l.handled[product], prices) {
			rows := fixture.Scan[string](l.t, l.Env, `select string_agg(format('%s: seq %s, place %s, position %s', convert_from(payload, 'UTF8'), seq, place, log_position),
				'; ' order by seq) from mesh.outbox where aggregate_id = $1`, product)
			l.t.Errorf("%s: handled %v, want %v, of the rows %s", product, l.handled[product], prices, rows)
		}
	}
}

var isolationLevels = []pgx.TxIsoLevel{pgx.ReadCommitted, pgx.RepeatableRead, pgx.Serializable}

func TestWrittenPublishedAndDebouncedEventsHaveOneOrder(t *testing.T) {
	t.Parallel()
	l := startPriceList(t)
	want := map[string][]int{}
	for _, level := range isolationLevels {
		for _, script := range []string{
			"p w", "w p", "pw", "wp", "P W", "PW", "WP", "p w p w", "pwpw", "wpwp", "ppwwppww", "p wp pw w p",
			"d w", "d p", "e w", "e p", "dw", "dp", "ew", "ep", "d W", "e P", "p d w", "w e p", "p d p", "w e w", "d wpw", "e pwp",
		} {
			product := fmt.Sprint(script, " at ", level)
			want[product] = l.commit(level, product, script)
		}
	}
	l.Relay(outbox.RelayConfig{})
	l.expect(want)
}

// The relay takes none of the writer's locks, so it can commit a copy between the triggers of two written events.
func TestCopyThatCommitsDuringAWritersCommitKeepsItsPlace(t *testing.T) {
	t.Parallel()
	for name, first := range map[string]string{"to the same subscriber": "prices", "to another": "other"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startPriceList(t)
			var mended atomic.Bool
			l.mu.Lock()
			l.fails = func(_, price int) bool { return price == 1 && !mended.Load() } // or the copy would be handled before the commit
			l.mu.Unlock()
			fixture.Exec(t, l.Env, `create function pause() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock(7); return null; end';
				create constraint trigger pause after insert on mesh.outbox deferrable initially deferred for each row when (new.payload = '3') execute function pause()`)
			paused := fixture.Begin(t, l.Pool)
			_, err := paused.Exec(t.Context(), `select pg_advisory_xact_lock(7)`)
			fixture.RequireNoError(t, err)
			l.commit(pgx.ReadCommitted, "tea", "w p")
			committed := make(chan error, 1)
			go func() {
				_, err := l.Pool.Exec(t.Context(), `select mesh.write($1, 'product.priced', 'product', 'tea', '3'), mesh.write('prices', 'product.priced', 'product', 'tea', '4')`, first)
				committed <- err
			}()
			fixture.AwaitBlocked(t, l.Env, "mesh.write")
			l.Relay(outbox.RelayConfig{})
			meshtest.Await(t, "the copy", func() bool {
				return fixture.Scan[bool](t, l.Env, `select exists (select from mesh.outbox where log_position > 0)`)
			})
			fixture.Rollback(t, paused)
			fixture.RequireNoError(t, <-committed)
			meshtest.Await(t, "the written events to be held", func() bool {
				return fixture.Scan[bool](t, l.Env, `select bool_and(tracked_status is not null) from mesh.outbox where consumer = 'prices'`)
			})
			mended.Store(true)
			l.expect(map[string][]int{"tea": map[string][]int{"prices": {1, 2, 3, 4}, "other": {1, 2, 4}}[first]})
		})
	}
}

func TestEventsFromBeforeASubscribersFirstRunHaveOneOrder(t *testing.T) {
	t.Parallel()
	l := newPriceList(t)
	l.Relay(outbox.RelayConfig{})
	want := map[string][]int{}
	for _, script := range []string{"p w", "w p", "pw", "wp", "P W", "p w p w", "ppwwppww", "p wp pw w p"} {
		want[script] = l.commit(pgx.ReadCommitted, script, script)
	}
	l.subscribe()
	want["at once"] = l.commit(pgx.ReadCommitted, "at once", "p w p w")
	l.expect(want)
}

func TestDebouncedEventWaitsOnUnlessItsSubscriberGetsALaterOne(t *testing.T) {
	t.Parallel()
	l := startPriceList(t)
	for _, script := range []string{"wd", "pd", "we", "pe", "d e", "d d", "d dwd"} {
		l.commit(pgx.ReadCommitted, script, script)
	}
	l.commit(pgx.ReadCommitted, "for others", "d e")
	l.Write(priced.For("mail").New("for others", 3))
	fixture.Exec(t, l.Env, `select mesh.publish('product.viewed', 'product', 'for others', '3'), mesh.write('prices', 'product.priced', 'offer', 'for others', '4')`)
	const waiting = `select (select count(*) from mesh.scheduled) + (select count(*) from mesh.topic_scheduled)`
	if n := fixture.Scan[int](t, l.Env, waiting); n != 10 {
		t.Errorf("%d debounced events wait, want 10", n)
	}

	jobs := startPriceList(t, func(s *mesh.Subscription) { s.Unordered = true })
	jobs.commit(pgx.ReadCommitted, "P-1", "d e p w")
	if n := fixture.Scan[int](t, jobs.Env, waiting); n != 2 || fixture.Scan[bool](t, jobs.Env, `select exists (select from mesh.outbox where tracked_status = 'held')`) {
		t.Errorf("an unordered subscriber has %d debounced events, want 2, and nothing held", n)
	}
}

func TestCommitDoesNotWaitForAWriterWhoReplacesTheDebouncedEvent(t *testing.T) {
	t.Parallel()
	l := startPriceList(t)
	l.commit(pgx.ReadCommitted, "P-1", "d")
	open := fixture.Begin(t, l.Pool)
	fixture.RequireNoError(t, l.add(t.Context(), open, 'd', "P-1", 2))
	l.commit(pgx.ReadCommitted, "P-1", "w")
	fixture.RequireNoError(t, l.add(t.Context(), open, 'p', "P-1", 3))
	fixture.RequireNoError(t, open.Commit(t.Context()))
	l.Relay(outbox.RelayConfig{})
	l.expect(map[string][]int{"P-1": {1, 2, 3}})
}

// Requests add their events first, and then wait for their product's lock. Some events need a retry.
func TestConcurrentRequestsThatWriteAndPublishKeepTheOrderOfTheirCommits(t *testing.T) {
	t.Parallel()
	const products, requests = 12, 15
	l := startPriceList(t)
	l.mu.Lock()
	l.fails = func(attempt, price int) bool { return attempt == 1 && price%7 == 0 }
	l.mu.Unlock()
	l.Relay(outbox.RelayConfig{})
	committed := map[string][]int{}
	var all errgroup.Group
	all.SetLimit(3)
	random := rand.New(rand.NewPCG(1, 2))
	for n := range products * requests {
		product, level := strconv.Itoa(n/requests), isolationLevels[random.IntN(2)]
		word := []string{"w", "p", "wp", "pw", "P", "W"}[random.IntN(6)]
		all.Go(func() error {
			return pgx.BeginTxFunc(t.Context(), l.Pool, pgx.TxOptions{IsoLevel: level}, func(tx pgx.Tx) (err error) {
				var prices []int
				for i, kind := range word {
					prices = append(prices, 2*n+i)
					err = errors.Join(err, l.add(t.Context(), tx, kind, product, 2*n+i))
				}
				_, locked := tx.Exec(t.Context(), `select pg_sleep($1), pg_advisory_xact_lock($2)`, float64(2-n%3)/200, n/requests)
				l.mu.Lock()
				defer l.mu.Unlock()
				committed[product] = append(committed[product], prices...)
				return errors.Join(err, locked)
			})
		})
	}
	fixture.RequireNoError(t, all.Wait())
	l.expect(committed)
}

func TestOneCallKeepsTheOrderOfItsPlainAndDebouncedEvents(t *testing.T) {
	t.Parallel()
	l := startPriceList(t)
	edit := repriced.For("prices").New("P-1", 2)
	edit.Debounce.Quiet = time.Hour
	if w := l.Write(priced.For("prices").New("P-1", 1), edit); !fixture.Scan[bool](t, l.Env, `select exists (select from mesh.scheduled where id = $1)`, w[1].Row.ID) {
		t.Error("an earlier event has ended the wait")
	}
	l.Write(edit, priced.For("prices").New("P-1", 3))
	l.Relay(outbox.RelayConfig{})
	l.expect(map[string][]int{"P-1": {1, 2, 3}})
}

func TestWrittenEventIsHeldByTheFailedCopyThatHasTakenItsPlace(t *testing.T) {
	t.Parallel()
	l := startPriceList(t, func(s *mesh.Subscription) { s.MaxAttempts = 1 })
	l.mu.Lock()
	l.fails = func(int, int) bool { return true }
	l.mu.Unlock()
	l.commit(pgx.ReadCommitted, "P-1", "p w")
	l.commit(pgx.ReadCommitted, "P-2", "w w")
	l.Handle(mesh.Handle(priced.For("other"), func(context.Context, mesh.Delivery[int]) error { return mesh.Permanent(errors.New("no")) }))
	l.Write(priced.For("other").New("P-3", 1), priced.For("other").New("P-3", 2))
	l.Relay(outbox.RelayConfig{})
	l.AwaitCount(outbox.StatusFailed, 3)
	head := fixture.Scan[string](t, l.Env, `select id::text from mesh.outbox where log_position is not null`)
	meshtest.Await(t, "the oldest held aggregate of each subscriber", func() bool {
		held, err := operator.DefaultSchema.HeldAggregates(t.Context(), l.Pool, 2)
		fixture.RequireNoError(t, err)
		return len(held) == 2 && held[0].Head == head && held[0].Blocked > 0 && held[1].Consumer == "other"
	})
}
