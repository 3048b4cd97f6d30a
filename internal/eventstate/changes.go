package eventstate

import "slices"

// A change takes a row from any stage of one list to any stage of another.
type change struct {
	from, to   anyOf
	generation step
	by         string // who makes it and why, with the name of the statement or its function
}

type anyOf []Stage

func (a anyOf) or(more ...Stage) anyOf { return slices.Concat(a, more) }

var (
	waiting   = anyOf{unsent, held, sent, lost}
	failing   = anyOf{retryInStream, retryInRow, exhausted}
	unsettled = waiting.or(failing...)
)

// A step is what a change does to the row's generation. No change lowers it.
type step func(before, after int) bool

func same(before, after int) bool         { return after == before }
func raised(before, after int) bool       { return after > before }
func sameOrRaised(before, after int) bool { return after >= before }

// changes lists every update of a row's stage or generation. A row begins as unsent, in generation 0. No SQL function
// updates a row.
//
// The other updates keep both. The relay sets tracked_status to the status so that an index finds the row, notes a running
// handler or a command's end, and shifts retries after a clock jump. An operator erases a payload, gives a replacement
// its position in the topic log, or ends the commands of a detached copy.
var changes = []change{
	// Sending
	{anyOf{unsent, lost}, anyOf{sent}, same, "the relay has sent the event (markPublishedRows)"},
	{anyOf{retryInRow}, anyOf{retryInStream}, same, "the relay has sent the retry (markPublishedRows)"},
	{anyOf{unsent, lost, retryInRow}, anyOf{unowned}, same, "the relay settles an event that has no owner (settleUnownedRows)"},
	{anyOf{unsent, held, retryInRow}, anyOf{skipped}, same, "the relay finds that another outbox has sent the action (skipDuplicate)"},

	// Outcomes. One may arrive before the row records the send, or the decision that began its generation.
	{unsettled.or(unowned), anyOf{handled}, sameOrRaised, "the relay applies a success (settleRows, settleFirstSuccesses)"},
	{unsettled.or(unowned), failing, sameOrRaised, "the relay applies a failure or a postponement (settleRows)"},
	{anyOf{handled}, failing, raised, "the relay applies the failure of a refill (settleRows)"},

	// Order
	{waiting.or(retryInRow), anyOf{held}, same, "the event waits behind an earlier one (line.Hold)"},
	{anyOf{held}, anyOf{sent}, same, "the relay has sent the event in its turn (markPublishedRows)"},
	{anyOf{held}, anyOf{unsent}, same, "its owner has become unordered (line.Release)"},
	{waiting.or(retryInStream, retryInRow), anyOf{unsent}, same, "its owner returns the event (returnRows)"},
	{anyOf{handled, unowned}, anyOf{unsent}, raised, "an operator refills an ordered owner (reopenRows)"},

	// Consumers without an owner
	{anyOf{unowned}, anyOf{unsent}, raised, "the relay hands the event over to a new owner (handOverRows)"},
	{anyOf{unowned}, anyOf{handled}, same, "the relay rebuilds a subscriber, or an operator detaches a copy (disownCopies, Detach)"},

	// NATS has lost data
	{anyOf{sent}, anyOf{lost}, same, "the relay misses the message or its outcome (flagLostRows)"},
	{anyOf{retryInStream}, anyOf{retryInRow}, same, "the relay misses the retry's message or its outcome (flagLostRows)"},
	{anyOf{handled, unowned}, anyOf{unsent}, raised, "the relay restores a compensation command (setReplayed)"},

	// A database has lost data
	{anyOf{unowned}, anyOf{sent}, same, "the relay finds that a handover was lost (reopenUnownedRows)"},
	{waiting, anyOf{lost}, sameOrRaised, "the relay suspects a lost effect or outcome (deliverAgain)"},
	{failing, anyOf{lost}, raised, "the relay suspects that a retry's effect was lost (deliverAgain)"},
	{anyOf{handled, sent, retryInStream, exhausted}, anyOf{unsent}, raised, "the relay repairs a restored subscriber (reopenLostRows)"},

	// Decisions. The relay also makes these changes: for an operator whose process died, in a repair, and in a rebuild.
	{unsettled.or(skipped), anyOf{unsent}, raised, "an operator replays (applyRecords)"},
	{unsettled.or(skipped), anyOf{skipped}, raised, "an operator skips, replaces, gives up or detaches (applyRecords, skipReplaced, setSkipped)"},
	{unsettled.or(skipped), anyOf{handled, retryInRow, exhausted}, raised, "an operator marks the event, or the row follows a replay's result (applyRecords)"},
}

// Allowed reports whether one statement may change a row in this way.
func Allowed(before, after Row) bool {
	from, to := before.Stage(), after.Stage()
	if from == to && before.Generation == after.Generation {
		return to != ""
	}
	return slices.ContainsFunc(changes, func(c change) bool {
		return slices.Contains(c.from, from) && slices.Contains(c.to, to) && c.generation(before.Generation, after.Generation)
	})
}
