package overview

import (
	"cmp"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/lasterror"
)

// A cause is a [client.Cause] with the facts that its maker knew. Code decides by those, never by the texts.
type cause struct {
	client.Cause
	// condition is a metric's label and a part of an incident's key, so renaming one breaks users' alert rules. It is
	// never a handler's error code.
	condition   string
	process     lasterror.Report // of a cause about a failing process
	consequence bool             // a broken server or a failing relay may explain it
}

// The conditions that are not named after a cause's codes.
const (
	postgresAway      = "postgres_away"
	natsAway          = "nats_away"
	eventsExhausted   = "events_exhausted"
	eventsUnhandled   = "events_unhandled"
	eventsRetrying    = "events_retrying"
	commandsExhausted = "commands_exhausted"
	consumerWaiting   = "consumer_waiting"
	relayFailing      = "relay_failing"
)

func newCause(condition string, c client.Cause) cause { return cause{Cause: c, condition: condition} }

var underscores = strings.NewReplacer("-", "_", ".", "_")

// codedCause names the condition after the errorCode, or else after the code. The errorCode must be one of ours.
func codedCause(c client.Cause) cause {
	return newCause(underscores.Replace(cmp.Or(c.ErrorCode, string(c.Code))), c)
}

// A draft is an overview whose causes are still being collected.
type draft struct {
	client.Overview
	causes []cause
}

func (o *draft) add(causes ...cause) { o.causes = append(o.causes, causes...) }

// find returns the first cause with a condition, or nil.
func (o *draft) find(condition string) *cause {
	for i := range o.causes {
		if o.causes[i].condition == condition {
			return &o.causes[i]
		}
	}
	return nil
}

// overview returns the draft as the API shows it.
func (o *draft) overview() client.Overview {
	shown := o.Overview
	shown.Causes = make([]client.Cause, len(o.causes))
	for i := range o.causes {
		shown.Causes[i] = o.causes[i].Cause
	}
	return shown
}
