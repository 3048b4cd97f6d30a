package expiry

import "time"

// A Deadline is the end of a lease on both of its holder's clocks. The monotonic clock stops while the machine is
// suspended, and the wall clock can be set back, so the lease is over as soon as either clock says so. The zero
// Deadline has already passed.
type Deadline struct{ Monotonic, Wall time.Time }

// After returns the deadline of a lease. asked must be [time.Now] from just before the request that acquired or renewed
// the lease.
func After(asked time.Time, ttl time.Duration) Deadline {
	end := asked.Add(ttl)
	return Deadline{end, end.Round(0)}
}

// Passed reports whether another process may have taken the lease.
func (d Deadline) Passed() bool {
	now := time.Now()
	return !now.Before(d.Monotonic) || !now.Before(d.Wall)
}
