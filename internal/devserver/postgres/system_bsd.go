//go:build unix && !linux

package postgres

// Children are not looked for here: they leave when they notice that their
// postmaster is gone. There is no death signal either: a server whose owner is
// killed stays, and the next Start names it.
func children(int) []int { return nil }
