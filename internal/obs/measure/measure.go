package measure

import "time"

// OneIf returns 1 for true and 0 for false, as Prometheus gauges express a condition.
func OneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Milliseconds returns d in milliseconds. Unlike [time.Duration.Milliseconds], it keeps the fraction.
func Milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
