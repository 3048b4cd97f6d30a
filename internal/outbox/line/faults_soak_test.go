//go:build soak && unix

package line_test

import "testing"

// Many faults, and a server that is silent for longer than AckWait.
func TestSoakOrder(t *testing.T) {
	var faults []string
	for range 3 {
		faults = append(faults, "kill", "stop", "server", "pause", "away")
	}
	checkOrderUnderFaults(t, faults)
}
