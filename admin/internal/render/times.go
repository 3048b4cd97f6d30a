package render

import "time"

// OptionalTime returns *t in UTC, or the zero time if t is nil.
func OptionalTime(t *time.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.UTC()
}

// UTC returns t in UTC. It leaves the zero time unchanged.
func UTC(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.UTC()
}

// Millis returns d in milliseconds, with a fraction.
func Millis(d time.Duration) float32 { return float32(d) / float32(time.Millisecond) }
