//go:build soak

package console_test

import "testing"

// The replay's preview must end within the request timeout, so this test needs an idle machine.
func TestSoakHundredThousandFailures(t *testing.T) { showFailures(t, "100,000") }
