//go:build unix

package drill

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/lab/drill/workload"
)

// A Finding is a violation of one rule.
type Finding struct {
	Rule    string
	EventID string // empty if the finding is not about one event
	Text    string
}

func (f Finding) String() string {
	if f.EventID == "" {
		return f.Rule + ": " + f.Text
	}
	return fmt.Sprintf("%s: event %s %s", f.Rule, f.EventID, f.Text)
}

// Judge checks the evidence against these rules, and returns the violations:
//
//	kept       An event with a confirmed commit exists, and a rolled-back event does not. After an unconfirmed
//	           commit, either is correct. The outbox has a row for an event if and only if the business has a row.
//	key        An event that reuses the key of a truncated row is handled, not skipped as a duplicate. Only a Once
//	           handler has no second effect, because its inbox still has the key.
//	handled    Every committed event that can succeed was handled successfully at least once. Every other event was
//	           tried as often as its row says, and never succeeded.
//	phantom    No uncommitted event was handled.
//	once       A transactional handler's event has exactly one effect if it can succeed. Otherwise it has none, although each
//	           attempt wrote an effect before it failed.
//	order      Within an ordered aggregate, no handler began before the previous event was handled successfully.
//	status     Every row has the final status of the event's fate, and no further attempt is planned.
//	count      retryCount and the failed attempts in the delivery log both equal the failures of the event's fate.
//	           Killed, paused and cancelled runs do not count. An attempt that two processes ran counts once.
//	command    Every committed compensation command succeeded at least once, and its outbox knows that it ended.
//	           No uncommitted command was executed.
//	schedule   No scheduled event entered the outbox early, and no cancelled event entered it at all.
//	pause      No handler began during a pause. See [oracle.checkPauses].
//	limit      No more handlers ran at once than the Limit allows. See [oracle.checkLimit].
//	tap        The tap got every committed event of its sources, under the event's own id and in order.
//	webhook    Every endpoint accepted all its events, in order if it is ordered. See [oracle.checkWebhooks].
//	webhook-late It accepted each within five minutes.
//
// These rules apply to each subscriber of published events. See [oracle.checkLedger].
//
//	topic-lost   Every committed event from the subscriber's start on has an effect in the ledger.
//	topic-once   No event has a second effect.
//	topic-order  The effects of an aggregate are in commit order, across both types, unless a failover of the
//	             ledger's database lost an effect that had been made in order.
//	topic-start  A subscriber from now got no event from more than a few seconds before it joined.
//
// These rules apply to flows. See [oracle.checkFlows].
//
//	flow-start    No uncommitted flow had an effect or ended.
//	flow-end      Every committed flow ended once, as done or undone, and was purged. A done flow applied each answer once.
//	flow-effects  A done flow has each effect once. An undone flow has none left, and undid them in reverse order. Flows
//	              that the product has named after a failover are only counted.
//	flow-named    A named flow was open near a failover, or between a relay's checkpoints before and after it.
//
// Events that wait for a replay or a late owner follow the same rules: they must be handled in the end.
//
// The drill adds its own findings: a fault that could not be ended (fault), a process that panicked (crash) or did not
// exit in time (shutdown), a listing that lacked entries while a replica caught up (list), a bulk job that missed its
// events or did not end (job), stalled work that doctor did not report (stall), and a trace that lacked the events of an
// outbox without naming it (trace). A [Rewind] has rules of its own. See [rewindEvidence.judge].
//
// The count rule has exactly three exceptions:
//
//   - A database failure also fails a transactional handler's attempt. The count is then between the fate's count and
//     maxRetries. The delivery log may hold more, because an attempt that ran twice counts as successful if either run
//     succeeded.
//   - The stream store was wiped or set back while the event was in flight. An attempt whose outcome had not reached the row is
//     repeated under its old number. So the count is unchanged, but the delivery log may miss attempts. A transactional handler
//     that had succeeded need not fail again, so its count may be lower.
//   - A failover lost the event's outcomes. The event is retried from the start, so earlier failures count twice.
func Judge(e Evidence) []Finding {
	o := newOracle(e)
	o.checkKept()
	o.checkPhantoms()
	for _, order := range e.Orders {
		row, ok := o.rows[order.EventID]
		if !ok {
			continue // checkKept has reported the missing row
		}
		if order.Due != nil {
			if row.CreatedAt.Before(*order.Due) {
				o.addFinding("schedule", row.EventID, "entered the outbox %s before its time", order.Due.Sub(row.CreatedAt))
			}
			row.CreatedAt = *order.Due // a failover may have discarded an earlier row for this event
		}
		if o.skippedForTruncatedRow(order, row) {
			o.addFinding("key", order.EventID, "was skipped as a duplicate of event %s, whose row a truncate had removed before it was written", row.DuplicateOf)
			continue
		}
		if o.alreadyInInbox(order) {
			o.checkInboxDuplicate(row)
			continue
		}
		o.checkStatus(row)
		if !inFlightDuring(o.e.Failovers, row) && row.Consumer != workload.Replayed {
			o.checkCount(row)
		}
		o.checkHandled(row)
		if row.Consumer == workload.Once {
			o.checkOnce(row)
		}
	}
	o.checkOrder()
	o.checkCommands()
	o.checkPauses()
	o.checkLimit()
	o.checkWebhooks()
	o.checkTap()
	o.checkLedger()
	o.checkFlows()
	return o.findings
}

// handlerRuns summarizes the handlers' journal entries for one event.
type handlerRuns struct {
	begun     int
	succeeded int
	success   map[int]bool  // by attempt
	failed    map[int]bool  // by attempt
	first     time.Duration // when the first run began
	done      time.Duration // when the first successful run ended
}

type oracle struct {
	e        Evidence
	orders   map[string]Order
	byKey    map[string][]Order
	rows     map[string]Row
	runs     map[string]*handlerRuns
	findings []Finding
}

func newOracle(e Evidence) *oracle {
	o := &oracle{e: e, orders: map[string]Order{}, byKey: map[string][]Order{}, rows: map[string]Row{}, runs: map[string]*handlerRuns{}}
	for _, order := range e.Orders {
		o.orders[order.EventID] = order
		o.byKey[order.Key] = append(o.byKey[order.Key], order)
	}
	for _, row := range e.Rows {
		o.rows[row.EventID] = row
	}
	for _, entry := range e.Journal {
		switch entry.Kind {
		case workload.Begin, workload.Succeeded, workload.Failed, workload.CutOff, workload.Tapped:
			o.addRunEntry(entry)
		}
	}
	return o
}

func (o *oracle) addRunEntry(entry workload.Entry) {
	r := o.runs[entry.EventID]
	if r == nil {
		r = &handlerRuns{success: map[int]bool{}, failed: map[int]bool{}}
		o.runs[entry.EventID] = r
	}
	switch entry.Kind {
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

func (o *oracle) addFinding(rule, eventID, format string, args ...any) {
	o.findings = append(o.findings, Finding{rule, eventID, fmt.Sprintf(format, args...)})
}

func (o *oracle) checkKept() {
	cancelled := map[string]bool{}
	for _, id := range o.e.Cancelled {
		cancelled[id] = true
		if _, there := o.rows[id]; there {
			o.addFinding("schedule", id, "was cancelled and is in the outbox")
		}
	}
	for _, entry := range o.e.Journal {
		_, there := o.orders[entry.EventID]
		switch {
		case entry.Kind == workload.Committed && !there && !cancelled[entry.EventID]:
			o.addFinding("kept", entry.EventID, "was committed by %s and is not there", entry.Process)
		case entry.Kind == workload.RolledBack && there:
			o.addFinding("kept", entry.EventID, "was rolled back by %s and is there", entry.Process)
		}
	}
	for _, order := range o.e.Orders {
		if _, there := o.rows[order.EventID]; !there {
			o.addFinding("kept", order.EventID, "of the business is not in the outbox")
		}
	}
	for _, row := range o.e.Rows {
		if _, there := o.orders[row.EventID]; !there && !cancelled[row.EventID] {
			o.addFinding("kept", row.EventID, "of the outbox is not in the business's table")
		}
	}
}

func (o *oracle) checkPhantoms() {
	for id := range o.runs {
		if _, committed := o.orders[id]; !committed {
			o.addFinding("phantom", id, "was handled and never committed")
		}
	}
	for id := range o.e.Effects {
		if _, committed := o.orders[id]; !committed {
			o.addFinding("phantom", id, "had an effect and was never committed")
		}
	}
}

// skippedForTruncatedRow reports whether an event was skipped as the duplicate of a row that a truncate had removed.
func (o *oracle) skippedForTruncatedRow(order Order, row Row) bool {
	return row.Status == "skipped" && slices.ContainsFunc(o.byKey[order.Key], func(before Order) bool {
		return before.Round < order.Round && before.EventID == row.DuplicateOf
	})
}

// alreadyInInbox reports whether a transactional handler had handled the event's key before a truncate.
func (o *oracle) alreadyInInbox(order Order) bool {
	return order.Consumer == workload.Once && slices.ContainsFunc(o.byKey[order.Key], func(before Order) bool {
		return before.Round < order.Round && o.e.Effects[before.EventID] > 0
	})
}

// checkInboxDuplicate checks an event whose key is in the inbox. Its handler must not run, so only a database error can
// fail it.
func (o *oracle) checkInboxDuplicate(row Row) {
	exhausted := row.Status == "failed" && workload.FateOf(row.Consumer, row.EventID).Never
	if row.Status != "dispatched" && !exhausted || row.Planned {
		o.addFinding("status", row.EventID, "is %s, not dispatched%s, and its action was done before", row.Status, o.describePosition(row))
	}
	if n := o.e.Effects[row.EventID]; n > 0 {
		o.addFinding("once", row.EventID, "had %d effects, and its action had one before a truncate", n)
	}
}

// describePosition returns the row's seq and truncate round for a finding's text, or "" before the first truncate.
func (o *oracle) describePosition(row Row) string {
	if round := o.orders[row.EventID].Round; round > 0 {
		return fmt.Sprintf(" (number %d after truncate %d)", row.Seq, round)
	}
	return ""
}

func (o *oracle) checkStatus(row Row) {
	fate := workload.FateOf(row.Consumer, row.EventID)
	switch {
	case row.Status != fate.FinalStatus():
		o.addFinding("status", row.EventID, "is %s, not %s%s", row.Status, fate.FinalStatus(), o.describePosition(row))
	case row.Planned:
		o.addFinding("status", row.EventID, "is %s, and another attempt is planned", row.Status)
	case row.Status == "failed" && row.ErrorCode == "":
		o.addFinding("status", row.EventID, "is failed without an error code")
	}
}

func (o *oracle) checkCount(row Row) {
	fate := workload.FateOf(row.Consumer, row.EventID)
	once, wiped := row.Consumer == workload.Once, o.wiped(row)
	least, most := fate.RetryCount(), fate.RetryCount()
	if once && !fate.Never {
		most = workload.MaxRetries
	}
	if once && wiped && fate.FinalStatus() == "dispatched" {
		least = 0
	}
	if row.RetryCount < least || row.RetryCount > most {
		o.addFinding("count", row.EventID, "has retryCount %d, not %d", row.RetryCount, fate.RetryCount())
	}
	if row.Attempts < row.RetryCount && !wiped || row.Attempts > row.RetryCount && !once {
		o.addFinding("count", row.EventID, "has retryCount %d and %d failed attempts in the delivery log", row.RetryCount, row.Attempts)
	}
}

func (o *oracle) checkHandled(row Row) {
	fate := workload.FateOf(row.Consumer, row.EventID)
	r := o.runs[row.EventID]
	if r == nil {
		r = &handlerRuns{}
	}
	switch {
	case fate.FinalStatus() == "dispatched" && r.succeeded == 0:
		o.addFinding("handled", row.EventID, "was never handled with success (the row is %s)", row.Status)
	case fate.FinalStatus() != "dispatched" && r.succeeded > 0:
		o.addFinding("handled", row.EventID, "cannot succeed and did")
	}
	if row.Consumer == workload.Once || row.Consumer == workload.Replayed || inFlightDuring(o.e.Failovers, row) {
		return // Once attempts can fail before the handler runs, and a replay or failover restarts the numbering
	}
	for attempt := 1; attempt <= fate.RetryCount(); attempt++ {
		if !r.failed[attempt] {
			o.addFinding("handled", row.EventID, "has retryCount %d, and attempt %d never failed", row.RetryCount, attempt)
		}
	}
	for attempt := range r.success {
		if attempt != fate.RetryCount()+1 {
			o.addFinding("handled", row.EventID, "succeeded in attempt %d, not %d", attempt, fate.RetryCount()+1)
		}
	}
}

func (o *oracle) checkOnce(row Row) {
	want := 1
	if workload.FateOf(row.Consumer, row.EventID).FinalStatus() != "dispatched" {
		want = 0
	}
	if got := o.e.Effects[row.EventID]; got != want {
		o.addFinding("once", row.EventID, "had %d effects, not %d", got, want)
	}
}

// checkOrder compares each event of an ordered aggregate with its predecessor.
func (o *oracle) checkOrder() {
	byAggregate := map[string][]Order{}
	for _, order := range o.e.Orders {
		if workload.IsOrdered(order.Consumer) && !o.skippedForTruncatedRow(order, o.rows[order.EventID]) {
			byAggregate[order.Aggregate] = append(byAggregate[order.Aggregate], order)
		}
	}
	for aggregate, orders := range byAggregate {
		slices.SortFunc(orders, func(a, b Order) int { return cmp.Or(a.Round-b.Round, int(a.N-b.N)) })
		for i, order := range orders[1:] {
			ahead, behind := o.runs[orders[i].EventID], o.runs[order.EventID]
			wrong := func(how string) {
				row, before := o.rows[order.EventID], o.rows[orders[i].EventID]
				o.addFinding("order", order.EventID, "(number %d of %s, row %d, message %d) began %s %s ahead of it (number %d, row %d, message %d) was handled",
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

// wiped reports whether the stream store was wiped or set back while the event was in flight.
func (o *oracle) wiped(row Row) bool { return inFlightDuring(o.e.Wipes, row) }

// inFlightDuring reports whether the time from the row's creation to its last update overlaps one of the spans.
func inFlightDuring(spans []span, row Row) bool {
	return slices.ContainsFunc(spans, func(s span) bool { return !row.CreatedAt.After(s.to) && !row.UpdatedAt.Before(s.from) })
}

// repeats counts the journal entries of one kind that are not the first for their event or command.
func (e Evidence) repeats(kind string) (n int) {
	seen := map[string]bool{}
	for _, entry := range e.Journal {
		if entry.Kind == kind {
			if seen[entry.EventID] {
				n++
			}
			seen[entry.EventID] = true
		}
	}
	return n
}
