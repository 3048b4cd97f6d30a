//go:build full

package platform_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"jetmesh/examples/platform/cashier"
	"jetmesh/examples/platform/mall"
	"jetmesh/examples/platform/money"
	"jetmesh/examples/platform/web3"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// hearMoney keeps what the audit is told, and sets the secret of the provider.
func hearMoney(a *app) {
	a.Audit.OnEvent = append(a.Audit.OnEvent, hear[mesh.Event](a))
	a.Cashier.Secrets = map[string]string{"wallet": "secret"}
}

// payable is an order of the mall that the cashier waits for.
func (a *app) payable(no string) (mall.Order, cashier.Order) {
	a.t.Helper()
	o := a.order(no)
	p, err := a.Cashier.Open(a.t.Context(), cashier.Order{OutTradeNo: "W-" + no, BusinessID: o.ID, UserID: o.UserID, Provider: "wallet", Amount: o.Cents, Currency: "EUR"})
	a.must(err)
	return o, p
}

// callback is what the provider sends for an order.
func callback(o cashier.Order) cashier.Callback {
	return cashier.Callback{EventType: cashier.Notify, OutTradeNo: o.OutTradeNo, TransactionID: "X-" + o.OutTradeNo, TradeStatus: "success", Amount: o.Amount, Currency: "EUR"}
}

func (a *app) receive(ctx context.Context, c cashier.Callback) string {
	a.t.Helper()
	body, err := json.Marshal(c)
	a.must(err)
	outcome, err := a.Cashier.Receive(ctx, "wallet", cashier.Sign("secret", body), body)
	a.must(err)
	return outcome
}

func TestRepeatedCallbackPaysOnce(t *testing.T) {
	t.Parallel()
	a := start(t, hearMoney)
	o, p := a.payable("N-1")
	for _, want := range []string{cashier.Settled, cashier.Repeated} {
		if got := a.receive(mesh.WithTraceID(t.Context(), "trace-1"), callback(p)); got != want {
			t.Errorf("outcome %s, want %s", got, want)
		}
	}
	events := a.settled("cashier-payment-callback")
	if len(events) != 1 || events[0].TraceID != "trace-1" {
		t.Fatalf("events %+v", events)
	}
	a.same("event", text(events[0]), `cashier-payment-callback payment.callback.notify payment-order P-1
cashier-payment:callback:payment.callback.notify:cc0bcdf835b98552eb13fbaf92c3dc72217af343fb1d55de0ca0f67a4bdf309e
{"sourceType":"cashier.payment.notify","traceId":"trace-1"}
{"callbackLogId":"C-2","orderId":"P-1","provider":"wallet","eventType":"payment.callback.notify","outTradeNo":"W-N-1","transactionId":"X-W-N-1",`+
		`"tradeStatus":"success","amount":500,"currency":"EUR","callbackStatus":"processed","traceId":"trace-1","processedAt":T}`)
	if n := a.number(`select count(*) from cashier.callback_log`); n != 2 {
		t.Errorf("%d callbacks logged, want both", n)
	}
	a.same("orders", a.keys("mall-order-status"), "mall-order:status:"+o.ID+":pending:paid:payment-success:v2")

	back := callback(p)
	back.EventType = cashier.RefundCallback
	back.TransactionID = "X-2"
	if got := a.receive(t.Context(), back); got != cashier.Settled {
		t.Errorf("refund: %s", got)
	}
	if events := a.settled("cashier-payment-callback"); len(events) != 2 || events[1].Type != "payment.callback.refund" {
		t.Errorf("events %+v", events)
	}
}

func TestCallbackThatCannotPayIsOnlyLogged(t *testing.T) {
	t.Parallel()
	a := start(t, hearMoney)
	_, p := a.payable("N-1")
	body, err := json.Marshal(callback(p))
	a.must(err)
	for _, signature := range []string{"", "secret", cashier.Sign("other", body)} {
		if outcome, err := a.Cashier.Receive(t.Context(), "wallet", signature, body); outcome != "bad-signature" || !errors.Is(err, cashier.ErrSignature) {
			t.Errorf("signature %q: %s, %v", signature, outcome, err)
		}
	}
	if outcome, err := a.Cashier.Receive(t.Context(), "stranger", cashier.Sign("", body), body); outcome != "bad-signature" || !errors.Is(err, cashier.ErrSignature) {
		t.Errorf("unknown provider: %s, %v", outcome, err)
	}
	for name, c := range map[string]struct {
		change func(*cashier.Callback)
		want   string
	}{
		"unknown order":             {func(c *cashier.Callback) { c.OutTradeNo = "W-0" }, "unknown-order"},
		"another amount":            {func(c *cashier.Callback) { c.Amount = 1 }, cashier.Refused},
		"another currency":          {func(c *cashier.Callback) { c.Currency = "USD" }, cashier.Refused},
		"not paid":                  {func(c *cashier.Callback) { c.TradeStatus = "closed" }, cashier.Refused},
		"another type":              {func(c *cashier.Callback) { c.EventType = "payment.callback.test" }, cashier.Refused},
		"refund of an unpaid order": {func(c *cashier.Callback) { c.EventType = cashier.RefundCallback }, cashier.Refused},
	} {
		b := callback(p)
		c.change(&b)
		if got := a.receive(t.Context(), b); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
	if n := a.number(`select count(*) from cashier.callback_log where outcome <> 'received'`); n != 10 {
		t.Errorf("%d callbacks logged, want 10", n)
	}
	if n := a.number(`select count(*) from mesh.outbox`) + a.number(`select count(*) from mesh.topic_event`) + a.number(`select count(*) from cashier.payment_transaction`); n != 0 {
		t.Errorf("%d events and transactions", n)
	}
}

func TestMoneyThatAnOrderCannotTakeGoesToTheBalance(t *testing.T) {
	t.Parallel()
	a := start(t, hearMoney)
	balance := func(want int64) {
		t.Helper()
		if n := a.number(`select coalesce(sum(balance), 0)::bigint from money.account where user_id = 'ada'`); n != want {
			t.Errorf("balance %d, want %d", n, want)
		}
	}
	o, p := a.payable("N-1")
	a.receive(t.Context(), callback(p))
	balance(0)
	again, err := a.Cashier.Open(t.Context(), cashier.Order{OutTradeNo: "W-again", BusinessID: o.ID, UserID: o.UserID, Provider: "wallet", Amount: o.Cents, Currency: "EUR"})
	a.must(err)
	a.receive(t.Context(), callback(again)) // paid twice
	balance(500)
	o, p = a.payable("N-2")
	a.must(a.Mall.Cancel(t.Context(), o.ID, "expired"))
	a.receive(t.Context(), callback(p)) // paid too late
	balance(1000)
}

func TestLedgerKeyMovesMoneyOnce(t *testing.T) {
	t.Parallel()
	a := start(t, hearMoney)
	long := strings.Repeat("k", 128) // fits the ledger, but not behind the event's prefix
	m := money.Movement{IdempotencyKey: "K-1", UserID: "ada", AssetCode: "EUR", LedgerType: "deposit", BusinessSource: "bank", Operator: "bob", AmountDelta: 700, RateSnapshot: "1"}
	ctx := mesh.WithTraceID(t.Context(), "trace-1")
	var all sync.WaitGroup
	var applied [4]bool
	for i := range applied {
		all.Go(func() {
			e, ok, err := money.Move(ctx, a.Pool, m)
			applied[i] = ok
			if err != nil || e.BalanceAfter != 700 || e.LedgerID == "" {
				t.Errorf("%+v, %v", e, err)
			}
		})
	}
	all.Wait()
	if n := strings.Count(fmt.Sprint(applied), "true"); n != 1 {
		t.Errorf("applied %d times", n)
	}
	other := m
	other.AmountDelta = 1
	if _, _, err := money.Move(ctx, a.Pool, other); !errors.Is(err, money.ErrDiffers) {
		t.Errorf("another movement with the same key: %v", err)
	}
	other.IdempotencyKey = "K-2"
	other.AmountDelta = -701
	if _, _, err := money.Move(ctx, a.Pool, other); !errors.Is(err, money.ErrInsufficient) {
		t.Errorf("more than there is: %v", err)
	}
	other.IdempotencyKey = long
	other.AmountDelta = -200
	_, ok, err := money.Move(ctx, a.Pool, other)
	a.must(err)
	events := a.settled("money-balance-ledger")
	if !ok || len(events) != 2 || !strings.HasPrefix(events[1].IdempotencyKey, "money-balance:ledger:kkk") {
		t.Fatalf("events %+v", events)
	}
	a.same("event", text(events[0]), `money-balance-ledger money.balance.ledger.applied user-balance-account `+events[0].AggregateID+`
money-balance:ledger:K-1
{"sourceType":"money.balance.ledger","traceId":"trace-1"}
{"ledgerId":"`+field(events[0].Payload, "ledgerId")+`","accountId":"`+events[0].AggregateID+`","userId":"ada","assetCode":"EUR","ledgerType":"deposit",`+
		`"businessSource":"bank","operator":"bob","amountDelta":700,"rateSnapshot":"1","balanceBefore":0,"balanceAfter":700,"traceId":"trace-1","occurredAt":T}`)
	if n := a.number(`select balance - (select sum(amount_delta)::bigint from money.ledger) from money.account`); n != 0 {
		t.Errorf("balance and ledger differ by %d", n)
	}
}

func field(payload []byte, name string) string {
	var fields map[string]any
	_ = json.Unmarshal(payload, &fields)
	return fmt.Sprint(fields[name])
}

func TestSecondApprovalSettlesNothing(t *testing.T) {
	t.Parallel()
	a := start(t, hearMoney)
	_, p := a.payable("N-1")
	ctx := mesh.WithTraceID(t.Context(), "trace-1")
	submit := func(order, hash string) string {
		id, err := a.Web3.Submit(ctx, web3.Transfer{PaymentOrder: order, Chain: "ethereum", TransactionHash: hash, Confirmations: 12, BlockHeight: 9000})
		a.must(err)
		return id
	}
	review := submit(p.ID, "0xabc")
	for _, want := range []bool{true, false} {
		if applied, err := a.Web3.Approve(ctx, review, "bob"); err != nil || applied != want {
			t.Errorf("applied %t, %v, want %t", applied, err, want)
		}
	}
	if applied, err := a.Web3.Approve(ctx, submit(p.ID, "0xdef"), "bob"); applied || !errors.Is(err, web3.ErrRefused) {
		t.Errorf("another transfer for a paid order: applied %t, %v", applied, err)
	}
	events := a.settled("money-web3-settlement")
	if len(events) != 1 {
		t.Fatalf("%d events", len(events))
	}
	a.same("event", text(events[0]), `money-web3-settlement money.web3.payment-settlement.applied payment-order P-1
money-web3:settlement:ethereum:0xabc
{"action":"approve","chain":"ethereum","reviewFingerprint":"`+events[0].Headers["reviewFingerprint"]+`","sourceType":"money.web3.payment-settlement","traceId":"trace-1"}
{"reviewLog":"R-1","paymentOrder":"P-1","chain":"ethereum","transactionHash":"0xabc","confirmations":12,"blockHeight":9000,`+
		`"paymentTransaction":"T-2","provider":"wallet","orderStatus":"success","amount":500,"currency":"EUR","traceId":"trace-1","occurredAt":T}`)
	if n := a.number(`select count(*) from cashier.payment_transaction where kind = 'web3-settlement'`); n != 1 {
		t.Errorf("%d transactions", n)
	}
	if keys := a.keys("mall-order-status"); strings.Contains(keys, "\n") {
		t.Errorf("the order was paid twice: %s", keys)
	}
}

func TestAuditHearsOfAllMoney(t *testing.T) {
	t.Parallel()
	a := start(t, hearMoney)
	o, p := a.payable("N-1")
	a.must(a.Mall.Cancel(t.Context(), o.ID, "expired"))
	a.receive(t.Context(), callback(p)) // a callback, and a balance
	_, p = a.payable("N-2")
	review, err := a.Web3.Submit(t.Context(), web3.Transfer{PaymentOrder: p.ID, Chain: "ethereum", TransactionHash: "0xabc"})
	a.must(err)
	_, err = a.Web3.Approve(t.Context(), review, "bob")
	a.must(err)
	a.settled("")
	heard := make(map[string]int)
	for _, e := range a.hearings() {
		heard[e.(mesh.Event).Type]++
	}
	if want := map[string]int{"payment.callback.notify": 1, "money.balance.ledger.applied": 1, "money.web3.payment-settlement.applied": 1}; !maps.Equal(heard, want) {
		t.Errorf("heard %v, want %v", heard, want)
	}
}

func TestLostCallbacksAreMadeUpForByCommand(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	asked, traces := map[string]int{}, map[string]string{}
	a := start(t, func(a *app) {
		a.Cashier.Query = func(ctx context.Context, o cashier.Order) (cashier.Trade, error) {
			mu.Lock()
			defer mu.Unlock()
			asked[o.OutTradeNo]++
			traces[o.OutTradeNo] = mesh.TraceID(ctx)
			switch {
			case o.OutTradeNo == "W-open":
				return cashier.Trade{Status: "waiting"}, nil
			case o.OutTradeNo == "W-flaky" && asked[o.OutTradeNo] == 1:
				return cashier.Trade{}, errors.New("the provider is away")
			}
			return cashier.Trade{TransactionID: "X-" + o.OutTradeNo, Status: "success"}, nil
		}
	})
	for _, no := range []string{"one", "paid", "flaky", "open", "young"} {
		a.payable(no)
	}
	_, err := a.Pool.Exec(t.Context(), `update cashier.payment_order set created_at = now() - interval '20 minutes' where out_trade_no <> 'W-young'`)
	a.must(err)
	const consumer, typ = "cashier-payment", "cashier.payment.compensate-pending-orders"

	one := a.run(consumer, typ, "all", `{"outTradeNo":"W-one","traceId":"payload-trace"}`)
	if one.Status != command.StatusSucceeded || traces["W-one"] != "payload-trace" || len(asked) != 1 {
		t.Errorf("%s, %s, trace %q, asked %v", one.Status, one.ErrorMessage, traces["W-one"], asked)
	}
	// Part of them fails: the command fails and is retried, and what was settled is not settled again.
	all := a.run(consumer, typ, "all", `{"limit":10,"olderThanMinutes":15}`)
	if all.Status != command.StatusSucceeded || all.RetryCount != 1 || !strings.Contains(all.Attempts[0].ErrorMessage, "1 of 3 orders failed: map[W-flaky:the provider is away]") {
		t.Errorf("%s after %d retries: %+v", all.Status, all.RetryCount, all.Attempts)
	}
	if want := map[string]int{"W-one": 1, "W-paid": 1, "W-flaky": 2, "W-open": 2}; !maps.Equal(asked, want) {
		t.Errorf("asked %v, want %v", asked, want)
	}
	if traces["W-paid"] != all.TraceID {
		t.Errorf("trace %q, want the command's %q", traces["W-paid"], all.TraceID)
	}
	for _, payload := range []string{`{"outTradeNo":"W-0"}`, `{"limit":-1}`} {
		if c := a.run(consumer, typ, "all", payload); c.Status != command.StatusFailed || c.RetryCount != 1 {
			t.Errorf("%s: %s after %d retries", payload, c.Status, c.RetryCount)
		}
	}
	// The same request by HTTP.
	for body, want := range map[string]string{
		`{"outTradeNo":"W-young"}`: `200 {"checked":1,"settled":1,"failed":{}}`,
		`{"outTradeNo":"W-0"}`:     "404 cashier: order W-0: no rows in result set",
		`{"limit":"all"}`:          "422 json: cannot unmarshal string into Go struct field Compensation.limit of type uint16",
	} {
		w := httptest.NewRecorder()
		a.Cashier.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "POST", "/api/v1/admin/cashier/payment-compensations", strings.NewReader(body)))
		if got := fmt.Sprint(w.Code, " ", strings.TrimSpace(w.Body.String())); got != want {
			t.Errorf("%s: %s, want %s", body, got, want)
		}
	}
	if keys := a.keys("mall-order-status"); strings.Count(keys, ":pending:paid:payment-sync:v2") != 4 {
		t.Error(keys)
	}
}
