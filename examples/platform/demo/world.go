package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/examples/checkout/cards"
	"jetmesh/examples/checkout/shipping"
	"jetmesh/examples/checkout/shop"
	"jetmesh/examples/checkout/stock"
	"jetmesh/examples/partner/inbox"
	"jetmesh/examples/platform/cashier"
	"jetmesh/saga"
)

// secrets of the payment providers. They are as public as this file.
var secrets = map[string]string{"card-house": "the demo's secret of card-house", "pay-pony": "the demo's secret of pay-pony"}

const partnerSecret = "the demo's secret of the partner Tea Times"

// A world is the companies around the platform, on one address of this machine.
type world struct {
	cfg    Config
	url    string
	server *http.Server
	shop   *shop.Shop

	// What is wrong with it just now.
	mailAway, mailBusy, partnerAway, providerAway, stockSlow, ledgerClosed, cardFrozen atomic.Bool
}

func newWorld(ctx context.Context, cfg Config) (*world, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	w := &world{cfg: cfg, url: "http://" + l.Addr().String()}
	db := cfg.DB
	partner := &inbox.Inbox{DB: db, Secrets: []string{partnerSecret}, Receive: func(context.Context, pgx.Tx, inbox.Event) error { return nil }}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /mail", w.mail)
	mux.Handle("POST /tea-times/hooks", away(&w.partnerAway, partner))
	mux.HandleFunc("POST /closed-shop/hooks", func(rw http.ResponseWriter, _ *http.Request) {
		http.Error(rw, "we have closed for good", http.StatusGone)
	})
	mux.Handle("/stock/", http.StripPrefix("/stock", w.slow(stock.Handler(db))))
	mux.Handle("/cards/", http.StripPrefix("/cards", w.frozen(cards.Handler(db))))
	mux.Handle("/shipping/", http.StripPrefix("/shipping", shipping.Handler(db)))
	w.server = &http.Server{Handler: mux}
	go w.server.Serve(l)
	err = errors.Join(stock.Add(ctx, db, "tea", 100_000), cards.Add(ctx, db, "ada", 100_000_000), cards.Add(ctx, db, frozenCard, 100_000_000))
	if err == nil {
		// The short RetryFor lets the demo show a dead saga.
		w.shop, err = shop.New(db, shop.Services{Stock: w.url + "/stock", Cards: w.url + "/cards", Shipping: w.url + "/shipping"},
			saga.RelayConfig{Interval: cfg.Beat, Backoff: cfg.Beat, MaxBackoff: 4 * cfg.Beat, RetryFor: time.Millisecond, Logger: cfg.Logger})
	}
	if err != nil {
		return nil, errors.Join(err, w.close())
	}
	return w, nil
}

func (w *world) close() error { return w.server.Close() }

// pay has a provider take the money, and returns the callback that he sends.
func (w *world) pay(ctx context.Context, o cashier.Order) (callback []byte, err error) {
	c := cashier.Callback{EventType: cashier.Notify, OutTradeNo: o.OutTradeNo, TradeStatus: "success", Amount: o.Amount, Currency: o.Currency}
	err = w.cfg.DB.QueryRow(ctx, `
		insert into demo.trade (out_trade_no, transaction_id) values ($1, 'X' || $1)
		on conflict (out_trade_no) do update set out_trade_no = excluded.out_trade_no returning transaction_id`, o.OutTradeNo).Scan(&c.TransactionID)
	if err != nil {
		return nil, err
	}
	return json.Marshal(c)
}

// query is a provider's answer to the cashier.
func (w *world) query(ctx context.Context, o cashier.Order) (t cashier.Trade, err error) {
	if w.providerAway.Load() {
		return t, fmt.Errorf("%s does not answer", o.Provider)
	}
	err = w.cfg.DB.QueryRow(ctx, `select transaction_id, 'success' from demo.trade where out_trade_no = $1`, o.OutTradeNo).Scan(&t.TransactionID, &t.Status)
	return t, but(err, pgx.ErrNoRows)
}

// mail is the mail server.
func (w *world) mail(rw http.ResponseWriter, r *http.Request) {
	var m letter
	switch err := json.NewDecoder(r.Body).Decode(&m); {
	case err != nil:
		http.Error(rw, err.Error(), http.StatusBadRequest)
	case w.mailAway.Load():
		http.Error(rw, "451 try again later", http.StatusServiceUnavailable)
	case w.mailBusy.Load():
		http.Error(rw, "421 too many letters", http.StatusTooManyRequests)
	case m.deserted():
		http.Error(rw, "550 no such mailbox: "+m.To, http.StatusUnprocessableEntity)
	}
}

func away(is *atomic.Bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if is.Load() {
			http.Error(rw, "we are moving to another data centre", http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(rw, r)
	})
}

func (w *world) slow(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if w.stockSlow.Load() {
			rest(r.Context(), 3*w.cfg.Beat)
		}
		next.ServeHTTP(rw, r)
	})
}

// While frozenCard is frozen, it takes money and gives nothing back.
const frozenCard = "frozen"

func (w *world) frozen(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		var is bool
		if r.Method == http.MethodDelete && w.cardFrozen.Load() {
			key := strings.TrimPrefix(r.URL.Path, "/charges/")
			if err := w.cfg.DB.QueryRow(r.Context(), `select exists (select from cards.charge where key = $1 and card = $2)`, key, frozenCard).Scan(&is); err != nil {
				http.Error(rw, "try again", http.StatusInternalServerError)
				return
			}
		}
		if is {
			http.Error(rw, "the card is frozen: call the bank", http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(rw, r)
	})
}
