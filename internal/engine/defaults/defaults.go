package defaults

import (
	"time"

	"jetmesh/mesh"
)

const (
	// RetryFor is longer than a night, and shorter than the day for which a flow waits for an undo.
	RetryFor     = 23 * time.Hour
	Timeout      = 30 * time.Second
	AckWait      = 10 * time.Second // the aggregates of a killed process wait this long
	AwaitHandler = 10 * time.Minute
	ClaimTimeout = time.Minute // of commands
)

// Wait returns how long a wait lasts that can be turned off. It is 0 for [mesh.Off].
func Wait(setting, byDefault time.Duration) time.Duration {
	switch setting {
	case 0:
		return byDefault
	case mesh.Off:
		return 0
	}
	return setting
}
