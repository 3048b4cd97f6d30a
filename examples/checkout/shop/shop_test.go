//go:build full

package shop

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/checkout/cards"
	"jetmesh/examples/checkout/shipping"
	"jetmesh/examples/checkout/stock"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/saga"
)

func TestMain(m *testing.M) {
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

// town is the shop and its services, each an HTTP server, whose answers can be lost.
type town struct {
	*Shop
	t                      *testing.T
	db                     *pgxpool.Pool
	stock, cards, shipping service
}

type service struct {
	url  string
	lose *atomic.Value // the method of requests that are carried out, and whose answers are lost
	down *atomic.Value // the method of requests that are not carried out
}

func newTown(t *testing.T) *town {
	t.Helper()
	ctx, db := t.Context(), pgtest.Pool(t, meshtest.Migrate)
	for range 2 { // as at a second start
		if err := errors.Join(Prepare(ctx, db), stock.Prepare(ctx, db), cards.Prepare(ctx, db), shipping.Prepare(ctx, db)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(stock.Add(ctx, db, "tea", 600), stock.Add(ctx, db, "tea", 400), cards.Add(ctx, db, "ada", 4000), cards.Add(ctx, db, "ada", 6000)); err != nil {
		t.Fatal(err)
	}
	c := &town{t: t, db: db, stock: newService(t, stock.Handler(db)), cards: newService(t, cards.Handler(db)), shipping: newService(t, shipping.Handler(db))}
	var err error
	if c.Shop, err = New(db, Services{Stock: c.stock.url, Cards: c.cards.url, Shipping: c.shipping.url}, saga.RelayConfig{}); err != nil {
		t.Fatal(err)
	}
	return c
}

func newService(t *testing.T, h http.Handler) service {
	s := service{lose: new(atomic.Value), down: new(atomic.Value)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method {
		case s.down.Load():
			http.Error(w, "down for maintenance", http.StatusServiceUnavailable)
		case s.lose.Load():
			h.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		default:
			h.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// left is what there is: tea, Ada's cents, parcels, orders and events.
type left struct{ tea, cents, parcels, orders, events int }

var (
	untouched = left{1000, 10_000, 0, 0, 0}
	placed    = left{998, 8710, 1, 1, 1}
)

func (c *town) check(after string, want left) {
	c.t.Helper()
	var got left
	err := c.db.QueryRow(c.t.Context(), `select (select available from stock.item), (select cents from cards.card), (select count(*) from shipping.parcel),
		(select count(*) from shop.orders), (select count(*) from mesh.outbox)`).Scan(&got.tea, &got.cents, &got.parcels, &got.orders, &got.events)
	if err != nil || got != want {
		c.t.Errorf("%s: there is %+v, %v; want %+v", after, got, err, want)
	}
}

func order() *Order {
	return &Order{ID: rand.Text(), Item: "tea", Count: 2, Cents: 1290, Card: "ada", Address: "Oslo"}
}

func TestOrderIsPlacedWholeOrLeavesNothing(t *testing.T) {
	t.Parallel()
	c := newTown(t)
	declines := []struct {
		says string
		make func(*Order)
	}{
		{"out of stock", func(o *Order) { o.Count = 1001 }},
		{"the card was declined", func(o *Order) { o.Cents = 10_001 }},
		{"no carrier goes to that address", func(o *Order) { o.Address = "Atlantis" }},
	}
	for who := 1; who < 1<<len(declines); who++ { // bit i: service i declines
		o, first := order(), ""
		for i, d := range declines {
			if who>>i&1 == 1 {
				d.make(o)
				if first == "" {
					first = d.says
				}
			}
		}
		if err := c.Place(t.Context(), o); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), first) {
			t.Errorf("Place() = %v, want %s", err, first)
		}
		c.check(fmt.Sprintf("declined by %03b", who), untouched)
	}
	o := order()
	if err := c.Place(t.Context(), o); err != nil || o.Receipt == 0 {
		t.Errorf("Place() = %v, receipt %d", err, o.Receipt)
	}
	c.check("placed", placed)
	again := order()
	again.ID = o.ID
	if err := c.Place(t.Context(), again); err != nil || again.Receipt != o.Receipt {
		t.Errorf("Place() of the same order = %v, receipt %d; want %d", err, again.Receipt, o.Receipt)
	}
	c.check("placed again", placed)
}

func TestLostAnswerIsUndoneAndANewOrderSucceeds(t *testing.T) {
	t.Parallel()
	c := newTown(t)
	for i, s := range []service{c.stock, c.cards, c.shipping} {
		s.lose.Store(http.MethodPut)
		if err := c.Place(t.Context(), order()); err == nil || errors.Is(err, ErrRefused) || errors.As(err, new(*saga.CompensationError)) {
			t.Errorf("Place() without the answer of service %d = %v, want its error alone", i, err)
		}
		s.lose.Store("")
		c.check("an answer was lost", untouched)
	}
	var done int
	if err := c.db.QueryRow(t.Context(), `select count(*) from (table stock.barrier union all table cards.barrier union all table shipping.barrier) b
		where by = 'forward'`).Scan(&done); err != nil || done != 3+2+1 {
		t.Errorf("the services did %d things, %v; want 6, or not all was undone", done, err)
	}
	if err := c.Place(t.Context(), order()); err != nil {
		t.Errorf("Place() again = %v", err)
	}
	c.check("retried", placed)
}

func TestRelayUndoesWhatCouldNotBeUndoneAtOnce(t *testing.T) {
	t.Parallel()
	c := newTown(t)
	for _, s := range []service{c.stock, c.cards} {
		s.down.Store(http.MethodDelete)
		o := order()
		o.Address = "Atlantis"
		var left *saga.CompensationError
		if err := c.Place(t.Context(), o); !errors.As(err, &left) || !left.Relay || !errors.Is(err, ErrRefused) {
			t.Errorf("Place() = %v, want what failed, and that the relay goes on", err)
		}
		s.down.Store("")
		if did, err := c.Relay().RunOnce(t.Context()); err != nil || did.Compensated != 1 {
			t.Errorf("the relay did %+v, %v", did, err)
		}
		c.check("the relay was there", untouched)
	}
}

// A shop that loses its database can decide and note nothing any more, as one that has died.
func TestRelayUndoesWhatADeadShopLeft(t *testing.T) {
	t.Parallel()
	for last, left := range map[string]left{"stock": {998, 10_000, 0, 0, 0}, "cards": {998, 8710, 0, 0, 0}, "shipping": {998, 8710, 1, 0, 0}} {
		t.Run(last, func(t *testing.T) {
			t.Parallel()
			c := newTown(t)
			db, err := pgxpool.NewWithConfig(t.Context(), c.db.Config())
			if err != nil {
				t.Fatal(err)
			}
			serve := func(name string, h http.Handler) string {
				return newService(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					h.ServeHTTP(w, r)
					if name == last {
						db.Close()
					}
				})).url
			}
			dying, err := New(db, Services{serve("stock", stock.Handler(c.db)), serve("cards", cards.Handler(c.db)), serve("shipping", shipping.Handler(c.db))}, saga.RelayConfig{})
			if err != nil {
				t.Fatal(err)
			}
			if err := dying.Place(t.Context(), order()); err == nil {
				t.Error("an order was placed without a database")
			}
			c.check("the shop is dead", left)
			if _, err := c.db.Exec(t.Context(), `update mesh.saga set due_at = now() - interval '1 second'`); err != nil { // its lease runs out
				t.Fatal(err)
			}
			if did, err := c.Relay().RunOnce(t.Context()); err != nil || did.Compensated != 1 {
				t.Errorf("the relay did %+v, %v", did, err)
			}
			c.check("the relay was there", untouched)
		})
	}
}

func TestRequestsOfOneKeyCountOnceInAnyOrder(t *testing.T) {
	t.Parallel()
	c := newTown(t)
	const saga = "/01890a5d-ac96-774b-bcce-b302099a8057/"
	for _, s := range []struct {
		url      string
		want     any
		declined []any
		done     left
	}{
		{c.stock.url + "/reservations", Reserve{"tea", 2}, []any{Reserve{"tea", 1001}, Reserve{"tea", -1}, Reserve{"ink", 1}}, left{998, 10_000, 0, 0, 0}},
		{c.cards.url + "/charges", Charge{"ada", 1290}, []any{Charge{"ada", 10_001}, Charge{"ada", -1}, Charge{"bob", 1}}, left{1000, 8710, 0, 0, 0}},
		{c.shipping.url + "/shipments", Ship{"Oslo", "tea", 2}, []any{Ship{"Atlantis", "tea", 2}, Ship{"", "tea", 2}, Ship{"Oslo", "tea", -1}}, left{1000, 10_000, 1, 0, 0}},
	} {
		do := func(method, step string, in any, refused bool) {
			t.Helper()
			var wg sync.WaitGroup
			for range 3 {
				wg.Go(func() {
					if err := call(t.Context(), method, s.url+saga+step, in, nil); errors.Is(err, ErrRefused) != refused || !refused && err != nil {
						t.Errorf("%s %s of step %s: %v", method, s.url, step, err)
					}
				})
			}
			wg.Wait()
		}
		do(http.MethodPut, "1", s.want, false)
		c.check("one key, three times", s.done)
		do(http.MethodDelete, "1", nil, false)
		c.check("undone three times", untouched)
		do(http.MethodPut, "1", s.want, true)
		do(http.MethodDelete, "2", nil, false)
		do(http.MethodPut, "2", s.want, true)
		c.check("late requests", untouched)
		for i, in := range s.declined {
			step := fmt.Sprint(3 + i)
			do(http.MethodPut, step, in, true)
			do(http.MethodPut, step, s.want, true) // a refusal is for good
			do(http.MethodDelete, step, nil, false)
			c.check("refused and undone", untouched)
		}
		for url, in := range map[string]any{s.url + "/x": s.want, s.url + saga + "9": "no object"} {
			if err := call(t.Context(), http.MethodPut, url, in, nil); err == nil || !strings.Contains(err.Error(), "400") {
				t.Errorf("PUT %s %v: %v, want status 400", url, in, err)
			}
		}
	}
}
