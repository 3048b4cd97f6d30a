package store

import "time"

const (
	// DueAgainPause is the time between tries for a scheduled event that is due but could not be moved.
	DueAgainPause = 500 * time.Millisecond
	// minDuePause lets events that fall due close together share a transaction.
	minDuePause = 50 * time.Millisecond
	maxDuePause = time.Hour
)

// PauseUntilDue returns how long a loop sleeps that has moved all the scheduled events that it can. seconds is the time
// until the next is due, or nil if there is none.
func PauseUntilDue(seconds *float64) time.Duration {
	switch {
	case seconds == nil || *seconds >= maxDuePause.Seconds():
		return maxDuePause
	case *seconds <= 0:
		return DueAgainPause
	default:
		return max(time.Duration(*seconds*float64(time.Second))+time.Millisecond, minDuePause)
	}
}
