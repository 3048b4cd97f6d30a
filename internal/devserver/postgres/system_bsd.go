//go:build unix && !linux

package postgres

// children returns nil on this system: child processes exit when they notice that their postmaster is gone. There is no
// parent-death signal either, so a server outlives a killed owner, and the next Start reports it.
func children(int) []int { return nil }
