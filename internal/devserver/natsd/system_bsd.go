//go:build unix && !linux

package natsd

func isStopped(int) bool { return true }
