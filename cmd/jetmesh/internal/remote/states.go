package remote

import (
	"errors"
	"slices"
	"strings"
	"time"

	"jetmesh/cmd/jetmesh/internal/operate"
)

// stateWord translates an API status to the state name that docs/reference/concepts.md uses.
func stateWord(status string, retrying bool) string {
	switch {
	case status == "dispatching":
		return "in flight"
	case status == "dispatched", status == "succeeded":
		return "handled"
	case status == "failed" && retrying:
		return "retrying"
	case status == "failed":
		return "exhausted"
	}
	return status
}

// stateCell shows the state name on a terminal, and the API's status in piped output, which scripts compare.
func stateCell[S ~string](status S, nextRetry time.Time) operate.DualText {
	return operate.State(stateWord(string(status), !nextRetry.IsZero()), string(status))
}

// groupStateCell is like stateCell, for groups that mix retrying and exhausted records.
func groupStateCell[S ~string](status S) operate.DualText {
	if status == "failed" {
		return operate.State("failing", "failed")
	}
	return stateCell(status, time.Time{})
}

// statusOfState maps the state names that lists show to API statuses, so that --status accepts both.
var statusOfState = map[string]string{
	"in-flight": "dispatching", "in flight": "dispatching", "handled": "dispatched", "retrying": "failed", "exhausted": "failed", "failing": "failed",
}

// eventStates is the value of --status for events.
type eventStates struct {
	statuses  *string // comma-separated API statuses
	exhausted *bool   // set by --status retrying or --status exhausted
}

func (s *eventStates) String() string { return *s.statuses }
func (s *eventStates) Type() string   { return "string" }

// Set refuses to combine retrying or exhausted with other states, since the API's filter would drop those.
func (s *eventStates) Set(value string) error {
	words := strings.Split(value, ",")
	retrying, exhausted := slices.Contains(words, "retrying"), slices.Contains(words, "exhausted")
	s.exhausted = nil
	if retrying != exhausted {
		if len(words) > 1 {
			return errors.New("retrying and exhausted cannot be combined with other states: use failing")
		}
		s.exhausted = &exhausted
	}
	for i, word := range words {
		if status, ok := statusOfState[word]; ok {
			words[i] = status
		}
	}
	*s.statuses = strings.Join(distinct(words), ",")
	return nil
}
