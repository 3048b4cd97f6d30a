package consume

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
)

const (
	// missingFor is how long a handler counts as missing after its last event. Waiting events come back every few seconds.
	missingFor         = 30 * time.Second
	maxMissingHandlers = 10 // of one subscription
)

// missingHandlers remembers the event types that wait because no process handles them, as after a rollback. The process
// reports them, since a row may lie in another outbox.
type missingHandlers struct {
	mu   sync.Mutex
	seen map[string]map[[2]string]unhandledType // by subscription, then by consumer and type
}

func (m *missingHandlers) note(subscription string, e *mesh.Event, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.seen == nil {
		m.seen = map[string]map[[2]string]unhandledType{}
	}
	if m.seen[subscription] == nil {
		m.seen[subscription] = map[[2]string]unhandledType{}
	}
	types, key := m.currentLocked(subscription, now), [2]string{e.Consumer, e.Type}
	if met, known := types[key]; known || len(types) < maxMissingHandlers {
		types[key] = unhandledType{first: cmp.Or(met.first, now), last: now}
	}
}

func (m *missingHandlers) forget(subscription string, e *mesh.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.seen[subscription], [2]string{e.Consumer, e.Type})
}

func (m *missingHandlers) currentLocked(subscription string, now time.Time) map[[2]string]unhandledType {
	maps.DeleteFunc(m.seen[subscription], func(_ [2]string, met unhandledType) bool { return now.Sub(met.last) > missingFor })
	return m.seen[subscription]
}

func (m *missingHandlers) list(subscription string, now time.Time) (list []roster.MissingHandler) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, met := range m.currentLocked(subscription, now) {
		list = append(list, roster.MissingHandler{Consumer: key[0], Type: key[1], Since: met.first.UTC()})
	}
	slices.SortFunc(list, func(a, b roster.MissingHandler) int {
		return cmp.Or(cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Type, b.Type))
	})
	return list
}
