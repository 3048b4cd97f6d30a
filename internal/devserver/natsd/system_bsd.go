//go:build unix && !linux

package natsd

func frozen(int) bool { return true }
