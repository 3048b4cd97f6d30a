package saga

// Outcomes of a saga. They stand in its header, and operators filter by them.
const (
	OutcomeRunning     = "running"     // being executed, or its process died and nobody has looked yet
	OutcomeCommitted   = "committed"   // done
	OutcomeAborting    = "aborting"    // being undone
	OutcomeCompensated = "compensated" // undone
	OutcomeDead        = "dead"        // given up after five passes; waits for an operator
)

// States of a step.
const (
	StepPending      = "PENDING"      // the call was about to be made; its outcome is unknown
	StepExecuted     = "EXECUTED"     // the call was answered
	StepNotApplied   = "NOT_APPLIED"  // the call was certainly not applied
	StepCompensating = "COMPENSATING" // being compensated, or its process died at it
	StepCompensated  = "COMPENSATED"  // undone
	StepConfirmed    = "CONFIRMED"    // the saga committed
	StepFailed       = "FAILED"       // its compensation failed and is repeated
	StepDead         = "DEAD"         // its compensation was given up
	StepSkipped      = "SKIPPED"      // an operator says that nothing is to be undone
)

// open reports whether a step in that state is still to be undone.
func open(state string) bool {
	switch state {
	case StepPending, StepExecuted, StepCompensating, StepFailed, StepDead:
		return true
	}
	return false
}
