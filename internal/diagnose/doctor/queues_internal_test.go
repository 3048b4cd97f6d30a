//go:build full

package doctor

import "time"

// Tests do not wait for minutes.
func init() { queueLateAfter = time.Nanosecond }
