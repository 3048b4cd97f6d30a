//go:build soak

package main

import (
	"testing"
	"time"
)

func TestSoakNothingGrowsWithTime(t *testing.T) {
	t.Parallel()
	checkGrowth(t, 6*time.Minute) // longer than any reader that is left behind lives
}
