package render

import "time"

func OptionalTime(t *time.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.UTC()
}

func UTC(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.UTC()
}

func Millis(d time.Duration) float32 { return float32(d) / float32(time.Millisecond) }
