package compat

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// Variable is the name of the environment variable.
const Variable = "JETMESH_COMPAT"

// A Difference is a name in the variable. Users' deployments hold these names, so they never change.
type Difference string

// The differences between 0.4 and 0.5. Each comment gives the result of 0.4.
const (
	FlowSecondEvent  Difference = "flow-second-event"  // a step's second event of one type is dropped
	FlowPassedStep   Difference = "flow-passed-step"   // an event for a step that If passed over is dropped
	FlowStartTime    Difference = "flow-start-time"    // events count from Start, also in a handler
	FlowEarlierEvent Difference = "flow-earlier-event" // an event from before the flow does not flag it
	FlowEmptyReply   Difference = "flow-empty-reply"   // an answer without any expected field does not flag the flow
	SagaRepeatedID   Difference = "saga-repeated-id"   // a known Work.ID is a repeat, whatever its actions
	SagaFailedWork   Difference = "saga-failed-work"   // a failed work may run again without its requirements
	SagaNotApplied   Difference = "saga-not-applied"   // NotApplied holds for a timeout, and beside other errors
	CommandKey       Difference = "command-key"        // the key of another consumer's or type's command is a repeat
	CommandFields    Difference = "command-fields"     // a handler gets a payload that has none of its fields
	SharedKey        Difference = "shared-key"         // one key in two outboxes is one action, whatever the aggregates
	ScheduledKey     Difference = "scheduled-key"      // a scheduled event is dropped if another aggregate has used its key
	DebounceKey      Difference = "debounce-key"       // the default debounce key is the aggregate's id alone
	TenantDiffers    Difference = "tenant-differs"     // Written.Differs ignores the tenant
	RecurringZone    Difference = "recurring-zone"     // a recurring event's Time is in UTC
	ResetWrites      Difference = "reset-writes"       // a reset needs no force if the handlers write events
	ResetSkips       Difference = "reset-skips"        // a reset needs no force after a skip
	RepeatedFlags    Difference = "repeated-flags"     // the last value of a repeated filter wins
	DeadLetterOutbox Difference = "dead-letter-outbox" // naming an outbox does not limit dead letters
	UnknownID        Difference = "unknown-id"         // an id is not found, even if another outbox did not answer
	TestAdvance      Difference = "test-advance"       // the test kit's Advance only makes events due
)

// The differences between 0.5 and 0.6. Each comment gives the result of 0.5.
const (
	FlowEarlyCalls  Difference = "flow-early-calls"  // a step's If, Until and payload are not called before the step
	FlowItemFields  Difference = "flow-item-fields"  // a list's items lose the fields that their Go type lacks
	RefillFrom      Difference = "refill-from"       // an owner's refill leaves out the events that were sent before its start
	TestAdvanceUndo Difference = "test-advance-undo" // one Advance can time out a step and its undo
)

// The differences between 0.6 and 0.7. Each comment gives the result of 0.6.
const (
	ConsumerTime      Difference = "consumer-time"       // --consumer selects by the same time as --subscriber
	RefillForgetNotes Difference = "refill-forget-notes" // subs refill --forget-notes also takes the events that were sent before its start
)

// The differences between 0.7 and 0.8. Each comment gives the result of 0.7. Programs with mesh.Defaults keep the first four.
const (
	LongRuns          Difference = "long-runs"           // a subscriber is stalled if long runs fill a process's slots
	PostponedHealth   Difference = "postponed-health"    // postponed events do not make a subscriber retrying
	PostponedSlots    Difference = "postponed-slots"     // a tenant whose slow calls postpone counts as failing
	FlowDroppedEvents Difference = "flow-dropped-events" // only UndoInLate flags a flow for dropped events with AllowMore
	JSONWarning       Difference = "json-warning"        // with -o json, the warning about --since and --until goes to stderr
)

// releases has the differences for which a release's number stands.
var releases = map[string][]Difference{
	"0.4": {
		FlowSecondEvent, FlowPassedStep, FlowStartTime, FlowEarlierEvent, FlowEmptyReply, SagaRepeatedID, SagaFailedWork,
		SagaNotApplied, CommandKey, CommandFields, SharedKey, ScheduledKey, DebounceKey, TenantDiffers, RecurringZone,
		ResetWrites, ResetSkips, RepeatedFlags, DeadLetterOutbox, UnknownID, TestAdvance,
	},
	"0.5": {FlowEarlyCalls, FlowItemFields, RefillFrom, TestAdvanceUndo},
	"0.6": {ConsumerTime, RefillForgetNotes},
	"0.7": {LongRuns, PostponedHealth, PostponedSlots, FlowDroppedEvents, JSONWarning},
}

// Old reports whether the user wants the older result. It reads the variable each time, so a program may set it in main
// or in a test.
func (d Difference) Old() bool {
	return slices.ContainsFunc(chosen(), func(name string) bool { return name == string(d) || slices.Contains(releases[name], d) })
}

// Check refuses an unknown name, which would silently leave the newer result in place.
func Check() error {
	numbers := slices.Sorted(maps.Keys(releases))
	var all []Difference
	for _, number := range numbers {
		all = append(all, releases[number]...)
	}
	for _, name := range chosen() {
		if releases[name] == nil && !slices.Contains(all, Difference(name)) {
			return fmt.Errorf("%s has the unknown name %.60q: give %s, or some of %v", Variable, name, strings.Join(numbers, ", "), all)
		}
	}
	return nil
}

func chosen() []string { return strings.Fields(strings.ReplaceAll(os.Getenv(Variable), ",", " ")) }
