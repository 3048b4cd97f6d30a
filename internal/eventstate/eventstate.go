package eventstate

// The states, in the order in which views show them. They appear in the admin API.
const (
	Scheduled = "scheduled"
	Waiting   = "waiting"
	Running   = "running"
	Retrying  = "retrying"
	Exhausted = "exhausted"
	Skipped   = "skipped"
	Handled   = "handled"
)

// Postponed is the word that people see for an event whose handler has asked for the wait. In the API it is the code of
// a reason, not a state.
const Postponed = "postponed"

// All lists the states.
var All = []string{Scheduled, Waiting, Running, Retrying, Exhausted, Skipped, Handled}

// Of returns the state of a row with a status.
func Of(status string, retryPlanned, running bool) string {
	switch {
	case status == "scheduled":
		return Scheduled
	case status == "dispatched":
		return Handled
	case status == "skipped":
		return Skipped
	case status == "failed" && !retryPlanned:
		return Exhausted
	case running:
		return Running
	case status == "failed":
		return Retrying
	}
	return Waiting
}

// SQL is [Of] for three SQL expressions.
func SQL(status, retryPlanned, running string) string {
	return `case when ` + status + ` = 'scheduled' then 'scheduled'
		when ` + status + ` = 'dispatched' then 'handled'
		when ` + status + ` = 'skipped' then 'skipped'
		when ` + status + ` = 'failed' and not (` + retryPlanned + `) then 'exhausted'
		when ` + running + ` then 'running'
		when ` + status + ` = 'failed' then 'retrying'
		else 'waiting' end`
}

// Statuses returns the statuses that a row of the outbox can have in a state. A scheduled event has no row there.
func Statuses(state string) []string {
	switch state {
	case Waiting:
		return []string{"pending", "dispatching"}
	case Running:
		return []string{"pending", "dispatching", "failed"}
	case Retrying, Exhausted:
		return []string{"failed"}
	case Skipped:
		return []string{"skipped"}
	case Handled:
		return []string{"dispatched"}
	}
	return nil
}
