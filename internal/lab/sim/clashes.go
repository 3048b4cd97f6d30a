package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/recovery"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// clashes puts a shop into the database that is restored. The shop numbers its orders from a sequence, and makes their
// keys from the numbers. So after a restore it uses the keys of lost orders again. Its subscriber, billing, has its inbox
// in the handlers' home, which loses nothing. For each order it writes a receipt, whose key has the order's number too.
var clashes = feature{
	name: "clashes", needs: []string{"restores"},
	// The first three purge notes or messages. With an edit, a handler has another cause when it writes again.
	excludes: []string{"retention", "nights", "full-streams", "decisions"},
	settings: map[string]string{"shop": "writes publishes publishes", "billing": "unordered ordered"},
	words:    map[string]string{"process": "relay-gamma1", "script": billScript},
	ops: []op{
		{"place {new}", 5, placeOrder},
		{"place-again pick={0|1|2}", 2, placeAgain},
		{"reuse-key {new} pick={0|1|2} as={retry|another|another|gift}", 2, reuseKey},
		{"decide-clash {run|dismiss} pick={0|1}", 2, decideClash},
	},
	situations: []situation{
		{name: "reissued", lines: "backup; place {new}; place {new}; wait {10ms|300ms|6s}; restore {restoring}; place {new}; bring-back; wait {10ms|3s|8s}; place {new}"},
		{name: "reordered", lines: "backup; place {new}; wait {300ms|6s}; restore {restoring}; place-again; bring-back; place {new}"},
		{name: "reused", lines: "place {new}; wait 6s; reuse-key {new} as={retry|another|another}; wait {10ms|6s}"},
		{name: "rebilled", lines: "backup; write {new} to=orders script=" + billScript + "; wait 6s; restore {restoring}; ...; recover; bring-back"},
	},
	next: map[string]string{
		"reissued": "decide-clash decide-clash recover place-again", "reordered": "recover place", "rebilled": "place", "reused": "decide-clash decide-clash reuse-key",
		"decide-clash": "decide-clash recover restore", "restore": "place place-again",
	},
	start: func(w *world) {
		must(w.restorable.pool.Exec(call(), `create sequence order_number`))
		w.relayRestorable()
	},
	subscriptions: handleBilling,
	repair: func(w *world) {
		open, _ := w.openClashes() // the next round tries again
		for _, c := range open {
			w.decide(c, runIt)
		}
	},
	safety: checkBilledOnce,
	atRest: func(w *world, f *facts) {
		checkClashes(w, f)
		checkRepeatsAreLogged(w, f)
		checkRewindAlarm(w, f)
	},
}

const (
	billing = "billing"
	// With billScript, orders writes a bill with a key for billing. Its payload differs each time, but its cause does not.
	billScript = "bill"

	orderKey = "order-placed:"

	rewoundCause = "outbox_restored"
	rewoundCheck = "outboxes.restored"

	runIt, dismissIt = "run", "dismiss"
)

var orderPlaced = mesh.Topic[payload]{Type: "shop.placed", AggregateType: "purchase"}

type shopState struct {
	reusedKey bool
	orders    []*placedOrder
	choices   map[string]string // by mark: what the operator does with its clashes
	decided   map[string]bool   // the marks for which that has succeeded
}

// A placedOrder is one event of the shop. A client's retry has the mark and the number of the first.
type placedOrder struct {
	mark   string
	number int
	gift   bool // its aggregate has another type, so it is no clash with a purchase
	id     string
	sent   bool  // NATS had it before a restore
	lostIn *loss // nil while the shop has it
}

func (w *world) hasShop() bool {
	return slices.ContainsFunc(w.features, func(f *feature) bool { return f.name == "clashes" })
}

func (w *world) placedOrders() []*placedOrder { return stateOf[shopState](w).orders }

func (o *placedOrder) isKept() bool { return o.lostIn == nil }

func handleBilling(_ *world, i *instance) []mesh.Subscription {
	route := orderPlaced.For(billing)
	if i.settings["shop"] == "publishes" {
		route = orderPlaced.Subscriber(billing, mesh.FromOldest)
	}
	s := i.handler(billing, route, true)
	s.Concurrency = unlessDefaults(i.settings, ownConcurrency)
	s.AckWait = i.settings.duration("ack-wait")
	s.Backoff = mesh.Backoff{Base: time.Second, Cap: maxBackoff}
	s.Unordered = i.settings["billing"] == "unordered"
	s.BatchSize = number(i.settings["batch"])
	return []mesh.Subscription{s}
}

func billingEvent(p payload, key string) mesh.Event {
	return mesh.Event{
		Consumer: billing, Type: orderPlaced.Type, AggregateType: orderPlaced.AggregateType, AggregateID: p.Aggregate, IdempotencyKey: key,
		Payload: must(json.Marshal(p)), TraceID: p.Mark,
	}
}

func billMark(mark string) string { return mark + "b" }

func billOf(mark string) mesh.Event {
	p := newPayload(billMark(mark), mark, "")
	p.Secret = time.Now().String()
	return billingEvent(p, "bill:"+mark)
}

func receiptMark(mark string) string { return mark + "r" }

func receiptOf(order payload) mesh.Event {
	name := "receipt:" + order.Aggregate
	return billingEvent(newPayload(receiptMark(order.Mark), name, ""), name)
}

func placeOrder(w *world, l line) bool {
	o := &placedOrder{mark: l.target()}
	check(w.restorable.pool.QueryRow(call(), `select nextval('order_number')`).Scan(&o.number))
	return w.place(o)
}

// placeAgain is a client's retry of one of the latest orders.
func placeAgain(w *world, l line) bool {
	orders := w.placedOrders()
	if len(orders) == 0 {
		return false
	}
	first := orders[len(orders)-1-number(l.arg("pick"))%len(orders)]
	return w.place(&placedOrder{mark: first.mark, number: first.number, gift: first.gift})
}

// reuseKey lets the shop forget the key of a billed order, as a purge does, and then uses it for a retry or another order.
// The row stays, so that the rules for vanished events hold.
func reuseKey(w *world, l line) bool {
	orders := w.placedOrders()
	if len(orders) == 0 {
		return false
	}
	first := orders[len(orders)-1-number(cmp.Or(l.arg("pick"), "0"))%len(orders)]
	const forget = `
		with copy as (update mesh.outbox set idempotency_key = null where trace_id = $1 and idempotency_key like '%' || $2 and status = 'dispatched' returning 1),
			published as (update mesh.topic_event set idempotency_key = null where idempotency_key = $2 and exists (select from copy))
		select exists (select from copy)`
	var forgotten bool
	check(w.restorable.pool.QueryRow(call(), forget, first.mark, fmt.Sprint(orderKey, first.number)).Scan(&forgotten))
	next := &placedOrder{mark: l.target(), number: first.number, gift: l.arg("as") == "gift"}
	if l.arg("as") == "retry" {
		next.mark = first.mark
		next.gift = first.gift
	}
	state := stateOf[shopState](w)
	state.reusedKey = state.reusedKey || forgotten
	return forgotten && w.place(next)
}

// place writes an order's event, unless the shop still has one with its key.
func (w *world) place(o *placedOrder) (placed bool) {
	ctx, write := call(), outbox.New(nil).Write
	e := billingEvent(newPayload(o.mark, fmt.Sprint(o.number), ""), fmt.Sprint(orderKey, o.number))
	if o.gift {
		e.AggregateType = "gift"
	}
	if w.settings["shop"] == "publishes" {
		write = outbox.New(nil).Publish
		e.Consumer = ""
	}
	check(pgx.BeginFunc(ctx, w.restorable.pool, func(tx pgx.Tx) error {
		written, err := write(ctx, tx, e)
		if errors.As(err, new(*outbox.TakenError)) { // a gift and a purchase have one key
			return nil
		}
		if err == nil && !written[0].Existed {
			o.id = written[0].Row.ID
		}
		return err
	}))
	if o.id == "" {
		return false
	}
	w.log.Info().Str("id", o.id).Msgf("the shop gives %s the number %d", o.mark, o.number)
	state := stateOf[shopState](w)
	state.orders = append(state.orders, o)
	return true
}

// noteSentOrders must be called before a restore.
func (w *world) noteSentOrders() {
	for _, o := range filter(w.placedOrders(), func(o *placedOrder) bool { return o.isKept() && !o.sent }) {
		const sent = `select exists (select from mesh.outbox where trace_id = $1 and published_at is not null)`
		check(w.restorable.pool.QueryRow(call(), sent, o.mark).Scan(&o.sent))
	}
}

// noteLostOrders must be called after a restore.
func (w *world) noteLostOrders(l *loss) {
	for _, o := range filter(w.placedOrders(), (*placedOrder).isKept) {
		const exists = `select exists (select from mesh.outbox where id = $1) or exists (select from mesh.topic_event where id = $1)`
		var kept bool
		check(w.restorable.pool.QueryRow(call(), exists, o.id).Scan(&kept))
		if !kept {
			o.lostIn = l
			w.log.Info().Bool("sent", o.sent).Msgf("the restore takes %s from the shop", o.mark)
		}
	}
}

// An openClash is one that recover lists, with the dead letter that tells its mark.
type openClash struct {
	recovery.Clash
	mark   string
	letter uint64
}

func (w *world) openClashes() (open []openClash, err error) {
	op := w.observer(w.restorable)
	defer op.Mesh.Conn().Close()
	listed, err := recovery.FindClashes(call(), op)
	if err != nil || len(listed) == 0 {
		return nil, err
	}
	for _, c := range listed {
		open = append(open, openClash{Clash: c})
	}
	return open, engine.Of(op.Mesh).DeadLetters.EachDeadLetter(call(), meshtype.DeadFilter{}, func(d meshtype.DeadLetter) error {
		for i, c := range open {
			if d.Seq == c.DeadLetter || c.DeadLetter == 0 && d.ID == c.EventID {
				open[i].mark = d.TraceID
				open[i].letter = d.Seq
			}
		}
		return nil
	})
}

func decideClash(w *world, l line) bool {
	open, _ := w.openClashes()
	return len(open) > 0 && w.decide(open[number(l.arg("pick"))%len(open)], l.target())
}

// decide runs or dismisses a clash. The operator keeps to the first choice for an order, and dismisses a retry of one that
// was billed. An event whose row is lost has only its dead letter.
func (w *world) decide(c openClash, choice string) bool {
	state := stateOf[shopState](w)
	if c.mark == "" { // its dead letter is yet to come
		return false
	}
	if state.choices == nil {
		state.choices = map[string]string{}
		state.decided = map[string]bool{}
	}
	state.choices[c.mark] = cmp.Or(state.choices[c.mark], choice)
	run := state.choices[c.mark] == runIt && len(w.observe().effectsOf(billing, c.mark)) == 0
	w.log.Info().Bool("run", run).Msgf("the operator decides the clash of %s", c.mark)
	err := w.direct(w.restorable, func(ctx context.Context, _ *instance, op operator.Operator) (err error) {
		if c.DeadLetter == 0 {
			decide := op.Skip
			if run {
				decide = op.Replay
			}
			if _, err := decide(ctx, c.EventID, operator.Action{By: "operator"}); !errors.Is(err, outbox.ErrNotFound) {
				return err
			}
		}
		if !run {
			return upkeep.Discard(ctx, op.Mesh, c.letter, "operator")
		}
		_, err = op.ReplayDead(ctx, c.letter, operator.Action{By: "operator"})
		return err
	})
	state.decided[c.mark] = state.decided[c.mark] || err == nil
	time.Sleep(time.Second) // the operator looks at the result before the next clash
	return err == nil
}

// billable lists the marks that billing may get. owed is true for those whose event the shop has now, and for the
// follow-ups of handlers that have had their effect.
func (w *world) billable(f *facts) (marks []string, owed map[string]bool) {
	owed = map[string]bool{}
	for _, o := range w.placedOrders() {
		marks = append(marks, o.mark)
		owed[o.mark] = owed[o.mark] || o.isKept()
		marks = append(marks, receiptMark(o.mark))
		owed[receiptMark(o.mark)] = len(f.effectsOf(billing, o.mark)) > 0
	}
	for _, e := range filter(w.events, func(e *event) bool { return e.Script == billScript }) {
		marks = append(marks, billMark(e.Mark))
		owed[billMark(e.Mark)] = len(f.effectsOf("orders", e.Mark)) > 0
	}
	return marks, owed
}

// checkBilledOnce: no order, bill or receipt takes effect twice, and a dismissed one never does.
func checkBilledOnce(w *world, f *facts) {
	marks, _ := w.billable(f)
	for _, mark := range marks {
		effects := len(f.effectsOf(billing, mark))
		if w.checks("twice", false, billing, mark) && effects > 1 {
			w.fail("twice", billing, "%s has %d effects", mark, effects)
		}
		if stateOf[shopState](w).choices[mark] == dismissIt && w.checks("overruled", false, billing, mark) && effects > 0 {
			w.fail("overruled", billing, "%s has had its effect, although the operator has dismissed it", mark)
		}
	}
}

// checkClashes: each event of the shop has its effect, or was dismissed, or is an open clash that the overview names. Only
// an order clashes, and only with another order that was billed under its number.
func checkClashes(w *world, f *facts) {
	open, err := w.openClashes()
	if err != nil {
		f.expect("answer", "recover", "it cannot list the clashes: %v", err)
		return
	}
	state := stateOf[shopState](w)
	marks, owed := w.billable(f)
	for _, mark := range filter(marks, func(mark string) bool { return owed[mark] }) {
		waits := !state.decided[mark] && slices.ContainsFunc(open, func(c openClash) bool { return c.mark == mark })
		excused := waits || state.choices[mark] == dismissIt
		if w.checks(w.stuckOr("lost"), excused, billing, mark) && len(f.effectsOf(billing, mark)) == 0 && !w.mayClashAgain(open, mark) {
			f.expect(w.stuckOr("lost"), billing, "%s has no effect, and is no clash that waits for a decision", mark)
		}
	}
	for _, c := range open {
		if c.mark != "" && w.checks("false-alarm", false, action.CodeClash, c.EventID) && !w.hasRival(f, c.mark) {
			w.fail("false-alarm", "recover", "it calls %s a clash, but no other order was billed under the key %s", c.mark, c.Key)
		}
		if w.phase == repaired {
			f.expect("unfinished", "recover", "the clash of the key %s stays open, whatever the operator does", c.Key)
		}
	}
	if len(open) == 0 {
		return
	}
	w.acted("clashes")
	overview, _ := w.admin(w.databases[0]).GetOverview(call()) // without an answer, it names nothing
	named := slices.ContainsFunc(overview.Causes, func(c client.Cause) bool { return c.Subscription == billing && c.NeedsPerson })
	if w.checks("silent", false, action.CodeClash) && !named {
		f.expect("silent", "overview", "the key %s has an open clash, but it says %q: %s", open[0].Key, overview.Verdict, causeTexts(overview))
	}
}

// checkRepeatsAreLogged: of the events of one order, only one has a log that reports a plain success.
func checkRepeatsAreLogged(w *world, f *facts) {
	plain := map[string]int{}
	for _, o := range filter(w.placedOrders(), (*placedOrder).isKept) {
		var id string
		const handled = `select coalesce((select id::text from mesh.outbox where status = 'dispatched' and $1 in (id::text, headers ->> $2) limit 1), '')`
		check(w.restorable.pool.QueryRow(call(), handled, o.id, mesh.PublishedIDHeader).Scan(&id))
		if id == "" {
			continue
		}
		_, log, err := operator.DefaultSchema.Get(call(), w.restorable.pool, id)
		check(err)
		if !slices.ContainsFunc(log, func(a operator.Attempt) bool { return action.RepeatOf(a.ErrorMessage) != "" }) {
			plain[o.mark]++
		}
		if w.checks("not-handled", false, billing, o.id) && plain[o.mark] > 1 {
			f.expect("not-handled", billing, "a repeat of %s was dropped, but its log does not say so", o.mark)
		}
	}
}

// mayClashAgain reports whether a decided order is an open clash once more, because a later restore has taken its
// event or the decision, or because the client has retried it after a purge.
func (w *world) mayClashAgain(open []openClash, mark string) bool {
	retried := len(filter(w.placedOrders(), func(o *placedOrder) bool { return o.mark == mark })) > 1
	return (retried || len(w.losses()) > 1) && slices.ContainsFunc(open, func(c openClash) bool { return c.mark == mark })
}

// hasRival reports whether another order with the number of a mark has had its effect.
func (w *world) hasRival(f *facts, mark string) bool {
	orders := w.placedOrders()
	i := slices.IndexFunc(orders, func(o *placedOrder) bool { return o.mark == mark })
	return i >= 0 && slices.ContainsFunc(orders, func(o *placedOrder) bool {
		return o.number == orders[i].number && o.gift == orders[i].gift && o.mark != mark && len(f.effectsOf(billing, o.mark)) > 0
	})
}

// checkRewindAlarm: until recover runs, the overview and doctor say that the shop has lost events that it had sent.
func checkRewindAlarm(w *world, f *facts) {
	i := slices.IndexFunc(w.placedOrders(), func(o *placedOrder) bool { return o.sent && !o.isKept() && o.lostIn.tries == 0 })
	if !w.checks("silent", i < 0, rewoundCause) {
		return
	}
	const text = "the shop has lost %s, which it had sent, but it does not say so"
	overview, _ := w.admin(w.databases[0]).GetOverview(call())
	if !slices.ContainsFunc(overview.Causes, func(c client.Cause) bool { return c.ErrorCode == rewoundCause && c.NeedsPerson }) {
		f.expect("silent", "overview", text, w.placedOrders()[i].mark)
	} else if !slices.ContainsFunc(f.findings(), func(found doctor.Finding) bool { return found.Check == rewoundCheck }) {
		f.expect("silent", "doctor", text, w.placedOrders()[i].mark)
	}
}

// checkVanished: recover lists each lost order that NATS has, and no other. It calls one written again only after a retry.
func (w *world) checkVanished(v recovery.Vanished) {
	for _, o := range w.placedOrders() {
		i := slices.IndexFunc(v.Events, func(e recovery.VanishedEvent) bool { return e.ID == o.id })
		retried := slices.ContainsFunc(w.placedOrders(), func(other *placedOrder) bool { return other.mark == o.mark && other.isKept() })
		w.checks("left-out", !o.isKept() && !o.sent, "vanished", o.id)
		switch {
		case i < 0 && !o.isKept() && o.sent:
			w.fail("left-out", "recover", "the shop has lost %s, which it had sent, but it does not list it", o.mark)
		case i >= 0 && o.isKept():
			w.fail("false-alarm", "recover", "it lists %s as vanished, but the shop has it", o.mark)
		case i >= 0 && v.Events[i].WrittenAgain && !retried:
			w.fail("left-out", "recover", "it calls %s written again, but another order has its number", o.mark)
		}
	}
}
