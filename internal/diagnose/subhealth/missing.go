package subhealth

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/natsx/roster"
)

// HandlerRemedy is the remedy for events whose type has no handler.
const HandlerRemedy = "deploy a handler for the type, or skip the events; if it is a topic that is no longer wanted, run `jetmesh topics unsubscribe` first"

// LacksHandler reports whether events have waited for a handler of their type for longer than a deploy takes.
func LacksHandler(since, now time.Time) bool {
	return !since.IsZero() && now.Sub(since) >= stalledAfter
}

// missingHandlers returns the processes' reports of types that have lacked a handler for longer than a deploy takes.
func (s *subject) missingHandlers() []roster.MissingHandler {
	if s.waiting+s.failures.Retrying == 0 || s.waitsOnPurpose() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.missing[s.sub.Name]), func(m roster.MissingHandler) bool { return !LacksHandler(m.Since, s.Now) })
}

// withMissingHandlers names the missing handlers in c, which describes the subscription's failed events.
func withMissingHandlers(c Condition, missing []roster.MissingHandler, failed int, now time.Time) Condition {
	for _, m := range missing {
		if !slices.Contains(c.MissingTypes, m.Type) {
			c.MissingTypes = append(c.MissingTypes, m.Type)
		}
	}
	types := strings.Join(c.MissingTypes, ", ")
	evidence := fmt.Sprintf("has had no handler for %s for %s", types, minutes(now.Sub(missing[0].Since)))
	switch {
	case failed > 0:
		evidence = c.Evidence + "; no process has a handler for some: " + types
	case c.State == Blocked:
		evidence += "; later events of the same aggregate wait"
	}
	c.Evidence = evidence
	c.Level = Attention
	c.Since = missing[0].Since
	c.Remedy = HandlerRemedy
	c.Unhandled = true
	return c
}
