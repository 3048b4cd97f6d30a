//go:build unix

package drill

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/lab/drill/workload"
)

// A Finding is something that is wrong.
type Finding struct {
	Rule    string
	EventID string // where it is about one
	Text    string
}

func (f Finding) String() string {
	if f.EventID == "" {
		return f.Rule + ": " + f.Text
	}
	return fmt.Sprintf("%s: event %s %s", f.Rule, f.EventID, f.Text)
}

// Judge holds the evidence against what was promised:
//
//	kept       what a writer was told is committed is there; what it rolled back is not; of a commit
//	           without an answer either is right. The outbox has a row for an event if, and only if,
//	           the business has one: they were written in one transaction.
//	key        an event whose key was free again, since a truncate had removed the row of before, is handled like any other, and
//	           not taken for a duplicate. Only a Once handler, whose inbox knows the action, has no second effect.
//	handled    every committed event that can succeed was handled with success at least once, and every
//	           event that cannot was tried as often as its row says, and never with success.
//	phantom    nothing was handled that was not committed.
//	once       an event of a Once handler that can succeed has exactly one effect; one that cannot has none,
//	           although each of its attempts wrote one before it failed.
//	order      of an ordered aggregate no event's handler began before the event ahead had been handled
//	           with success.
//	status     every row is terminal, in the status of the event's fate, with no further attempt planned.
//	count      retryCount is the number of failures that the event's fate holds, and so is the number of
//	           failed attempts in the delivery log. Killed, paused and cut off runs count nothing; a run
//	           that two processes made of one attempt counts once.
//	command    every compensation command whose transaction committed was executed with success at least once, and its outbox was told
//	           of the end. None was executed that was not committed.
//	schedule   no scheduled event entered the outbox before its time, and no cancelled event entered it at all.
//	pause      no handler began in a pause, see [oracle.pauses].
//	limit      no more handlers ran at once than the Limit allows, see [oracle.limit].
//	webhook    every endpoint accepted each of its events, and an ordered one in their order, see [oracle.webhooks].
//
// Events that wait for a replay or a late owner are judged like all others: they must have been handled in the end.
//
// Beside it stand what the drill itself saw: a fault that could not be ended (fault), a process that panicked (crash) or did not
// end in time (shutdown), lists that lacked entries while a replica caught up (list), a bulk job that missed its events or did not
// end (job), and stalled work that doctor did not name (stall).
//
// Three things loosen the rule count, and nothing else:
//
//   - A Once handler's transaction fails with its database, and that is a failed attempt too. Its count is at
//     least the fate's, at most maxRetries, and the log may hold more: of two runs of one attempt, one of which
//     failed, the success is what counts.
//   - The stream store was wiped while the event was under way. An attempt whose outcome had not reached
//     the row by then is made again under its old number, so the count is what it would have been, but the log may miss
//     attempts, and a Once handler that had succeeded need not fail again: its count may be lower. If a webhook router is back before the
//     owner, the event is handed over and tried again from the start: what had failed counts twice.
//   - Postgres lost what became of the event. It is tried again from the start, and what failed then counts twice.
func Judge(e Evidence) []Finding {
	o := newOracle(e)
	o.kept()
	o.phantoms()
	for _, order := range e.Orders {
		row, ok := o.rows[order.EventID]
		if !ok {
			continue // kept has said so
		}
		if order.Due != nil {
			if row.CreatedAt.Before(*order.Due) {
				o.wrong("schedule", row.EventID, "entered the outbox %s before its time", order.Due.Sub(row.CreatedAt))
			}
			row.CreatedAt = *order.Due // a failover may have taken back an earlier row
		}
		if o.taken(order, row) {
			o.wrong("key", order.EventID, "was skipped as a duplicate of event %s, whose row a truncate had removed before it was written", row.DuplicateOf)
			continue
		}
		if o.noted(order) {
			o.repeated(row)
			continue
		}
		o.status(row)
		if !within(o.e.Failovers, row) && row.Consumer != workload.Replayed {
			o.count(row)
		}
		o.handled(row)
		if row.Consumer == workload.Once {
			o.once(row)
		}
	}
	o.order()
	o.commands()
	o.pauses()
	o.limit()
	o.webhooks()
	return o.findings
}

// runs are the handlers' journal entries for one event.
type runs struct {
	begun     int
	succeeded int
	success   map[int]bool  // by attempt
	failed    map[int]bool  // by attempt
	first     time.Duration // when the first run began
	done      time.Duration // when the first success was about to be returned
}

type oracle struct {
	e        Evidence
	orders   map[string]Order
	byKey    map[string][]Order
	rows     map[string]Row
	runs     map[string]*runs
	findings []Finding
}

func newOracle(e Evidence) *oracle {
	o := &oracle{e: e, orders: map[string]Order{}, byKey: map[string][]Order{}, rows: map[string]Row{}, runs: map[string]*runs{}}
	for _, order := range e.Orders {
		o.orders[order.EventID] = order
		o.byKey[order.Key] = append(o.byKey[order.Key], order)
	}
	for _, row := range e.Rows {
		o.rows[row.EventID] = row
	}
	for _, entry := range e.Journal {
		switch entry.Word {
		case workload.Begin, workload.Succeeded, workload.Failed, workload.CutOff, workload.Tapped:
			o.run(entry)
		}
	}
	return o
}

func (o *oracle) run(entry workload.Entry) {
	r := o.runs[entry.EventID]
	if r == nil {
		r = &runs{success: map[int]bool{}, failed: map[int]bool{}}
		o.runs[entry.EventID] = r
	}
	switch entry.Word {
	case workload.Begin:
		if r.begun == 0 || entry.At < r.first {
			r.first = entry.At
		}
		r.begun++
	case workload.Succeeded:
		if r.succeeded == 0 || entry.At < r.done {
			r.done = entry.At
		}
		r.succeeded++
		r.success[entry.Attempt] = true
	case workload.Failed:
		r.failed[entry.Attempt] = true
	}
}

func (o *oracle) wrong(rule, eventID, format string, args ...any) {
	o.findings = append(o.findings, Finding{rule, eventID, fmt.Sprintf(format, args...)})
}

func (o *oracle) kept() {
	cancelled := map[string]bool{}
	for _, id := range o.e.Cancelled {
		cancelled[id] = true
		if _, there := o.rows[id]; there {
			o.wrong("schedule", id, "was cancelled and is in the outbox")
		}
	}
	for _, entry := range o.e.Journal {
		_, there := o.orders[entry.EventID]
		switch {
		case entry.Word == workload.Committed && !there && !cancelled[entry.EventID]:
			o.wrong("kept", entry.EventID, "was committed by %s and is not there", entry.Process)
		case entry.Word == workload.RolledBack && there:
			o.wrong("kept", entry.EventID, "was rolled back by %s and is there", entry.Process)
		}
	}
	for _, order := range o.e.Orders {
		if _, there := o.rows[order.EventID]; !there {
			o.wrong("kept", order.EventID, "of the business is not in the outbox")
		}
	}
	for _, row := range o.e.Rows {
		if _, there := o.orders[row.EventID]; !there && !cancelled[row.EventID] {
			o.wrong("kept", row.EventID, "of the outbox is not in the business's table")
		}
	}
}

func (o *oracle) phantoms() {
	for id := range o.runs {
		if _, committed := o.orders[id]; !committed {
			o.wrong("phantom", id, "was handled and never committed")
		}
	}
	for id := range o.e.Effects {
		if _, committed := o.orders[id]; !committed {
			o.wrong("phantom", id, "had an effect and was never committed")
		}
	}
}

// taken reports whether an event was taken for a duplicate of one that a truncate had removed.
func (o *oracle) taken(order Order, row Row) bool {
	return row.Status == "skipped" && slices.ContainsFunc(o.byKey[order.Key], func(before Order) bool {
		return before.Round < order.Round && before.EventID == row.DuplicateOf
	})
}

// noted reports whether a Once handler had done the event's action before a truncate: its inbox knows.
func (o *oracle) noted(order Order) bool {
	return order.Consumer == workload.Once && slices.ContainsFunc(o.byKey[order.Key], func(before Order) bool {
		return before.Round < order.Round && o.e.Effects[before.EventID] > 0
	})
}

// repeated looks at an event that succeeds without its handler. Only its database can fail it.
func (o *oracle) repeated(row Row) {
	exhausted := row.Status == "failed" && workload.FateOf(row.Consumer, row.EventID).Never
	if row.Status != "dispatched" && !exhausted || row.Planned {
		o.wrong("status", row.EventID, "is %s, not dispatched%s, and its action was done before", row.Status, o.written(row))
	}
	if n := o.e.Effects[row.EventID]; n > 0 {
		o.wrong("once", row.EventID, "had %d effects, and its action had one before a truncate", n)
	}
}

// written says where a row stands, if the outbox was truncated before.
func (o *oracle) written(row Row) string {
	if round := o.orders[row.EventID].Round; round > 0 {
		return fmt.Sprintf(" (number %d after truncate %d)", row.Seq, round)
	}
	return ""
}

func (o *oracle) status(row Row) {
	fate := workload.FateOf(row.Consumer, row.EventID)
	switch {
	case row.Status != fate.Final():
		o.wrong("status", row.EventID, "is %s, not %s%s", row.Status, fate.Final(), o.written(row))
	case row.Planned:
		o.wrong("status", row.EventID, "is %s, and another attempt is planned", row.Status)
	case row.Status == "failed" && row.ErrorCode == "":
		o.wrong("status", row.EventID, "is failed without an error code")
	}
}

func (o *oracle) count(row Row) {
	fate := workload.FateOf(row.Consumer, row.EventID)
	once, wiped := row.Consumer == workload.Once, o.wiped(row)
	least, most := fate.RetryCount(), fate.RetryCount()
	if once && !fate.Never {
		most = workload.MaxRetries
	}
	if wiped && o.e.Webhooks != nil && slices.ContainsFunc(endpoints, func(e endpoint) bool { return e.consumer == row.Consumer }) {
		most *= 2
	}
	if once && wiped && fate.Final() == "dispatched" {
		least = 0
	}
	if row.RetryCount < least || row.RetryCount > most {
		o.wrong("count", row.EventID, "has retryCount %d, not %d", row.RetryCount, fate.RetryCount())
	}
	if row.Attempts < row.RetryCount && !wiped || row.Attempts > row.RetryCount && !once {
		o.wrong("count", row.EventID, "has retryCount %d and %d failed attempts in the delivery log", row.RetryCount, row.Attempts)
	}
}

func (o *oracle) handled(row Row) {
	fate := workload.FateOf(row.Consumer, row.EventID)
	r := o.runs[row.EventID]
	if r == nil {
		r = &runs{}
	}
	switch {
	case fate.Final() == "dispatched" && r.succeeded == 0:
		o.wrong("handled", row.EventID, "was never handled with success (the row is %s)", row.Status)
	case fate.Final() != "dispatched" && r.succeeded > 0:
		o.wrong("handled", row.EventID, "cannot succeed and did")
	}
	if row.Consumer == workload.Once || row.Consumer == workload.Replayed || within(o.e.Failovers, row) {
		return // attempts of Once may fail before they come to a run of the handler, and a replay numbers them anew
	}
	for attempt := 1; attempt <= fate.RetryCount(); attempt++ {
		if !r.failed[attempt] {
			o.wrong("handled", row.EventID, "has retryCount %d, and attempt %d never failed", row.RetryCount, attempt)
		}
	}
	for attempt := range r.success {
		if attempt != fate.RetryCount()+1 {
			o.wrong("handled", row.EventID, "succeeded in attempt %d, not %d", attempt, fate.RetryCount()+1)
		}
	}
}

func (o *oracle) once(row Row) {
	want := 1
	if workload.FateOf(row.Consumer, row.EventID).Final() != "dispatched" {
		want = 0
	}
	if got := o.e.Effects[row.EventID]; got != want {
		o.wrong("once", row.EventID, "had %d effects, not %d", got, want)
	}
}

// order looks at each event of an ordered aggregate and the one ahead of it.
func (o *oracle) order() {
	byAggregate := map[string][]Order{}
	for _, order := range o.e.Orders {
		if workload.IsOrdered(order.Consumer) && !o.taken(order, o.rows[order.EventID]) {
			byAggregate[order.Aggregate] = append(byAggregate[order.Aggregate], order)
		}
	}
	for aggregate, orders := range byAggregate {
		slices.SortFunc(orders, func(a, b Order) int { return cmp.Or(a.Round-b.Round, int(a.N-b.N)) })
		for i, order := range orders[1:] {
			ahead, behind := o.runs[orders[i].EventID], o.runs[order.EventID]
			wrong := func(how string) {
				row, before := o.rows[order.EventID], o.rows[orders[i].EventID]
				o.wrong("order", order.EventID, "(number %d of %s, row %d, message %d) began %s %s ahead of it (number %d, row %d, message %d) was handled",
					order.N, aggregate, row.Seq, row.StreamSeq, how, before.EventID, orders[i].N, before.Seq, before.StreamSeq)
			}
			switch {
			case behind == nil || behind.begun == 0:
			case ahead == nil || ahead.succeeded == 0:
				wrong("although never")
			case behind.first < ahead.done:
				wrong(fmt.Sprintf("%s before", ahead.done-behind.first))
			}
		}
	}
}

// wiped reports whether the stream store was wiped while the event was under way.
func (o *oracle) wiped(row Row) bool { return within(o.e.Wipes, row) }

// within reports whether the event was under way in one of the spans.
func within(spans []span, row Row) bool {
	return slices.ContainsFunc(spans, func(s span) bool { return !row.CreatedAt.After(s.to) && !row.UpdatedAt.Before(s.from) })
}

// repeats counts the successful runs, by their word, that were not the first of their event or command.
func (e Evidence) repeats(word string) (n int) {
	seen := map[string]bool{}
	for _, entry := range e.Journal {
		if entry.Word == word {
			if seen[entry.EventID] {
				n++
			}
			seen[entry.EventID] = true
		}
	}
	return n
}
