// Package expiry tells the holder of a lease when the lease is over.
package expiry

import "time"

// A Deadline is the end of a lease by both clocks of its holder. The monotonic clock stands still while the machine is suspended,
// and the wall clock can be set back, so the lease is over when either says so. The zero value has passed.
type Deadline struct{ Monotonic, Wall time.Time }

// After returns the end of a lease. asked is [time.Now] from before the request that took or renewed it.
func After(asked time.Time, ttl time.Duration) Deadline {
	end := asked.Add(ttl)
	return Deadline{end, end.Round(0)}
}

// Passed reports whether another process may have taken the lease.
func (d Deadline) Passed() bool {
	now := time.Now()
	return !now.Before(d.Monotonic) || !now.Before(d.Wall)
}
