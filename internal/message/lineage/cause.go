package lineage

import (
	"cmp"
	"context"
	"strings"
	"sync/atomic"
)

// A Cause is the event or command whose handler wrote another.
type Cause struct {
	ID  string
	Tap string // the handler's subscription, if that was a tap of an old release
	// Action names the cause in a way that outlasts a restore, if its ID does not; see package action.
	Action string
}

// Lasting returns the name under which messages carry the cause.
func (c Cause) Lasting() string { return cmp.Or(c.Action, c.ID) }

// memberPrefix starts the tracestate member of a cause. It is stored in rows, and other languages write it.
const memberPrefix = "jetmesh="

// actionMark begins the value of a second such member, which has the cause's Action.
const actionMark = "~"

// handlerContext takes one allocation for each delivery, where context.WithValue takes two.
type handlerContext struct {
	context.Context
	cause   Cause
	handled Handled
	batch   atomic.Pointer[Batch] // set once the event is in one
	hooks   atomic.Pointer[failureHook]
}

type causeKey struct{}

func (c *handlerContext) Value(key any) any {
	if key == (causeKey{}) || key == (headersKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// Handling returns the context for a handler of the given cause. handled may be nil.
func Handling(ctx context.Context, c Cause, handled Handled) context.Context {
	return &handlerContext{Context: ctx, cause: c, handled: handled}
}

// OnBehalfOf returns a handler's context whose events name an action as their lasting cause.
func OnBehalfOf(ctx context.Context, action string) context.Context {
	return context.WithValue(ctx, actionKey{}, action)
}

type actionKey struct{}

// FromContext returns the cause of events that are written with ctx. It is zero outside a handler.
func FromContext(ctx context.Context) Cause {
	c, ok := ctx.Value(causeKey{}).(*handlerContext)
	if !ok {
		return Cause{}
	}
	cause := c.cause
	if action, given := ctx.Value(actionKey{}).(string); given {
		cause.Action = action
	}
	return cause
}

// Split separates a tracestate into its cause, which is zero if it has none, and its other members.
func Split(state string) (c Cause, rest string) {
	if !strings.Contains(state, memberPrefix) {
		return c, state
	}
	var others []string
	for more := true; more; {
		var member string
		member, state, more = strings.Cut(state, ",")
		if value, ok := strings.CutPrefix(strings.TrimSpace(member), memberPrefix); !ok {
			others = append(others, member)
		} else if c.ID == "" {
			c.ID, c.Tap, _ = strings.Cut(value, ":")
		} else if action, marked := strings.CutPrefix(value, actionMark); marked {
			c.Action = action
		}
	}
	return c, strings.TrimSpace(strings.Join(others, ","))
}

// Without returns a tracestate without its cause.
func Without(state string) string {
	_, rest := Split(state)
	return rest
}

// Join is the reverse of [Split].
func Join(c Cause, rest string) string {
	if c.ID == "" {
		return rest
	}
	state := memberPrefix + c.ID
	if c.Tap != "" {
		state += ":" + c.Tap
	}
	if c.Action != "" {
		state += "," + memberPrefix + actionMark + c.Action
	}
	if rest != "" {
		state += "," + rest
	}
	return state
}
