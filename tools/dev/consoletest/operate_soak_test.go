//go:build soak

package consoletest

import "testing"

func TestSoakHundredThousandFailures(t *testing.T) { showFailures(t, "100,000") }
