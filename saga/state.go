package saga

// Outcomes of a saga. The saga table stores these values, and [Filter] selects by them.
const (
	OutcomeRunning     = "running"     // being executed, or its process died and no relay has claimed it yet
	OutcomeCommitted   = "committed"   // the business transaction committed
	OutcomeAborting    = "aborting"    // being undone
	OutcomeCompensated = "compensated" // undone
	OutcomeDead        = "dead"        // its undo has failed for good; waits for an operator
)

// States of a step.
const (
	StepPending      = "PENDING"      // the call was about to be made; its outcome is unknown
	StepExecuted     = "EXECUTED"     // the call was answered
	StepNotApplied   = "NOT_APPLIED"  // the call was certainly not applied
	StepCompensating = "COMPENSATING" // being compensated, or the process died during the compensation
	StepCompensated  = "COMPENSATED"  // undone
	StepConfirmed    = "CONFIRMED"    // the saga committed
	StepFailed       = "FAILED"       // its compensation failed and will be retried
	StepDead         = "DEAD"         // its compensation failed in the saga's last pass
	StepSkipped      = "SKIPPED"      // an operator marked it as needing no compensation
)

// needsCompensation reports whether a step in that state is still to be undone.
func needsCompensation(state string) bool {
	switch state {
	case StepPending, StepExecuted, StepCompensating, StepFailed, StepDead:
		return true
	}
	return false
}
