package roster

import (
	"slices"
	"time"
)

// A MissingHandler is an event type whose events keep coming to a process, while no running process handles them.
type MissingHandler struct {
	Consumer string    `json:"consumer"`
	Type     string    `json:"type"`
	Since    time.Time `json:"since"`
}

// Handles reports whether the process has a handler for an event type of a consumer.
func (s *SubscriptionInfo) Handles(consumer, eventType string) bool {
	types := s.Types
	if s.Routes != nil {
		types = s.Routes[consumer]
	}
	return slices.Contains(types, eventType) || slices.Contains(types, "*")
}

// MissingHandlers returns what the running processes report, by subscription and the oldest first. It leaves out the types
// whose handler has started since.
func MissingHandlers(processes []Process, now time.Time) map[string][]MissingHandler {
	running := slices.DeleteFunc(slices.Clone(processes), func(p Process) bool { return now.Sub(p.SeenAt) > GoneAfter })
	all := map[string][]MissingHandler{}
	for _, p := range running {
		for _, sub := range p.Subscriptions {
			for _, m := range sub.MissingHandlers {
				handles := func(other Process) bool {
					info := other.Subscription(sub.Name)
					return info != nil && !other.Stopping && info.Handles(m.Consumer, m.Type)
				}
				if !slices.ContainsFunc(running, handles) {
					all[sub.Name] = append(all[sub.Name], m)
				}
			}
		}
	}
	for _, list := range all {
		slices.SortStableFunc(list, func(a, b MissingHandler) int { return a.Since.Compare(b.Since) })
	}
	return all
}
