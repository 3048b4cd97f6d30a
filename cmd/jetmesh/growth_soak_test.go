//go:build soak

package main

import (
	"testing"
	"time"
)

func TestSoakNothingGrowsWithTime(t *testing.T) {
	t.Parallel()
	checkGrowth(t, 6*time.Minute, 1) // longer than any reader that is left behind lives
}
