package doctor

import "time"

// Tests do not wait for minutes.
func init() { queueLate = time.Nanosecond }
