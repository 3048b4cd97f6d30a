package main

import "strings"

// widen encodes ASCII as little-endian UTF-16 or UTF-32.
func widen(text string, size int) string {
	zeros := strings.Repeat("\x00", size-1)
	return strings.Join(strings.Split(text, ""), zeros) + zeros
}
