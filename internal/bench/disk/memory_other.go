//go:build !linux

package disk

func inMemory(string) bool { return false }
