package topicwatch

import (
	"fmt"
	"strings"
	"time"
)

// The reasons of a [Problem]. Doctor reports them as the fact "reason", and the overview as the errorCode of a cause.
const (
	NoRelay      = "topic_no_relay"      // no relay is active
	NoGrant      = "topic_no_grant"      // the relay's user may not change the log
	RelayFailing = "topic_relay_failing" // the active relay does not process published events

	Exhausted = "topic_exhausted"    // copying has stopped at the bound of copies that wait on purpose
	Behind    = "topic_behind"       // copying waits at the bound of the other unsettled copies
	Failing   = "topic_copy_failing" // copies cannot be counted or inserted

	NotSubscribed = "topic_not_subscribed" // a handler of a published type takes only written events
	Corrupt       = "topic_corrupt"        // the registration in NATS cannot be read
	Abandoned     = "topic_abandoned"      // no process has run the subscriber for a week
	HoldsLog      = "topic_holds_log"      // the subscriber keeps events past their retention
	Unsubscribed  = "topic_unsubscribed"   // a handler runs for a type from which an operator has unsubscribed
	DeclaresLess  = "topic_declares_less"  // the code declares a shorter retention than it once did
	Rebuilding    = "topic_rebuilding"     // a rebuild is unfinished
	LateHistory   = "topic_late_history"   // a type's history is withheld, since it would follow newer events
)

// A Problem is one thing that an operator should mend.
type Problem struct {
	Reason   string
	Consumer string // empty if the problem concerns the whole outbox
	Text     string // the problem, worded as a clause
	Advice   string
	Events   int64     // number of waiting events, if known
	Since    time.Time // when the problem began; zero if unknown
	Stuck    bool      // the subscriber does not get what it should until a person acts
}

// joinFirstFew joins the first three items and counts the rest.
func joinFirstFew(items []string) string {
	if len(items) <= 4 {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:3], ", "), len(items)-3)
}
