package consume

import "strings"

// With HoldOnFailure, each message names the event that must have succeeded before it. The process returns a message to
// its outbox unless it has seen that success. Package outbox/internal/hold describes the protocol.

// recentSuccesses holds the ids of the latest events that succeeded in this process. Forgetting an id is safe: the
// aggregate's next event is merely returned to the outbox once. The slots' mutex guards both maps.
type recentSuccesses struct{ recent, older map[string]bool }

const maxRecentSuccesses = 1 << 15

func (s *recentSuccesses) add(id string) {
	if s.recent == nil || len(s.recent) == maxRecentSuccesses {
		s.older = s.recent
		s.recent = map[string]bool{}
	}
	s.recent[strings.Clone(id)] = true
}

func (s *recentSuccesses) has(id string) bool { return s.recent[id] || s.older[id] }

func (s *recentSuccesses) forget(id string) {
	delete(s.recent, id)
	delete(s.older, id)
}
