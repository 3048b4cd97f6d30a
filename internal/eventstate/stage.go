package eventstate

import "slices"

// A Stage is a step in the life of an outbox row. It is finer than the row's status: it also says whether the relay must
// send the event.
type Stage string

// The stages. They are neither stored nor shown.
const (
	unsent        Stage = "unsent"
	held          Stage = "held" // behind an exhausted event of its aggregate
	sent          Stage = "sent"
	lost          Stage = "lost"            // its message, outcome or effect is gone, so the relay sends it again
	retryInStream Stage = "retry in stream" // NATS redelivers its message
	retryInRow    Stage = "retry in row"    // the relay sends a new message
	exhausted     Stage = "exhausted"
	skipped       Stage = "skipped"
	unowned       Stage = "unowned" // settled without a message
	handled       Stage = "handled"
)

// stages relates what is stored to what users see. A waiting or retrying event shows as [Running] while its handler runs.
// A [Scheduled] event has no row yet.
var stages = []struct {
	stage   Stage
	status  string
	tracked []string // the values of tracked_status; "" is null
	state   string
}{
	{unsent, "pending", []string{"", "pending", "replay", "redeliver"}, Waiting},
	{held, "pending", []string{"held"}, Waiting},
	{sent, "dispatching", []string{"", "dispatching"}, Waiting},
	{lost, "dispatching", []string{"republish", "redeliver"}, Waiting},
	{retryInStream, "failed", []string{"failed"}, Retrying},
	{retryInRow, "failed", []string{"retry", "republish", "redeliver"}, Retrying},
	{exhausted, "failed", []string{"failed"}, Exhausted},
	{skipped, "skipped", []string{"skipped"}, Skipped},
	{unowned, "dispatched", []string{""}, Handled},
	{handled, "dispatched", []string{""}, Handled},
}

// A Row has the columns of an outbox row that [Allowed] judges.
type Row struct {
	Status       string
	Tracked      string
	RetryPlanned bool // next_retry_at is set
	Unowned      bool
	Generation   int
}

// Stage returns "" if the columns contradict each other.
func (r Row) Stage() Stage {
	state := Of(r.Status, r.RetryPlanned, false)
	for _, s := range stages {
		if s.stage == unowned && !r.Unowned {
			continue
		}
		if s.status == r.Status && s.state == state && slices.Contains(s.tracked, r.Tracked) {
			return s.stage
		}
	}
	return ""
}
