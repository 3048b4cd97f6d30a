//go:build soak

package console_test

import "testing"

func TestSoakHundredThousandFailures(t *testing.T) { showFailures(t, "100,000") }
