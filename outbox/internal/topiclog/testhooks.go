package topiclog

import (
	"time"

	"jetmesh/internal/engine/subscribers"
)

// Tests of this package and of others run whole relays. Only tests may call these setters, before a relay runs.

// SetIntervals sets the time between reports, and between purges.
func SetIntervals(report, purge time.Duration) { reportInterval, purgeInterval = report, purge }

// SetNewBucketGrace sets how long the log is not purged after the bucket of registrations was created.
func SetNewBucketGrace(d time.Duration) { subscribers.NewBucketGrace = d }

// SetMaxParked sets the number of exhausted and held copies at which copying stops for a subscriber.
func SetMaxParked(n int) { maxParked = n }
