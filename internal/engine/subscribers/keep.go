package subscribers

import (
	"maps"
	"strings"
	"time"
)

// A Keep is a retention that a subscriber's code has declared for one event type. In a merge, the later declaration wins.
//
// The latest declaration is stored under the event type, where the next process to start may replace it. So each is
// also stored under the type, a space and the duration. An outbox keeps the events for the longest of them, until an
// operator sets its retention.
type Keep struct {
	For time.Duration `json:"for"` // 0 if the code no longer declares a retention
	At  time.Time     `json:"at"`
}

// Declare sets the retention that the subscriber's code wants for a type, and reports whether m changed.
func (m *Marks) Declare(eventType string, retention time.Duration, now time.Time) (changed bool) {
	changed = m.RememberKeeps()
	before := m.Keep[eventType]
	if before.For == retention {
		return changed
	}
	if !now.After(before.At) {
		now = before.At.Add(time.Microsecond)
	}
	return m.mergeKeeps(map[string]Keep{eventType: {retention, now.UTC()}})
}

// RememberKeeps adds the second entries that stored declarations may lack, and reports whether m changed.
func (m *Marks) RememberKeeps() bool { return m.mergeKeeps(m.Keep) }

// HasDeclared reports whether the subscriber's code has ever declared this retention for a type, to the second.
func (m Marks) HasDeclared(eventType string, retention time.Duration) bool {
	for key, k := range m.Keep {
		if strings.HasPrefix(key, eventType+" ") && k.For.Truncate(time.Second) == retention.Truncate(time.Second) {
			return true
		}
	}
	return false
}

func (m *Marks) mergeKeeps(other map[string]Keep) (changed bool) {
	merge := func(key string, theirs Keep) {
		ours := m.Keep[key]
		if theirs.At.Before(ours.At) || theirs.At.Equal(ours.At) && theirs.For <= ours.For {
			return
		}
		if !changed {
			keep := map[string]Keep{}
			maps.Copy(keep, m.Keep)
			m.Keep = keep
		}
		m.Keep[key] = theirs
		changed = true
	}
	for key, theirs := range other {
		merge(key, theirs)
		if theirs.For > 0 && !strings.Contains(key, " ") {
			merge(key+" "+theirs.For.String(), theirs)
		}
	}
	return changed
}
