//go:build soak

package sim

import "testing"

func TestSoakOtherSavedHistoriesViolateNoRule(t *testing.T) {
	playSaved(t, func(file string) bool { return !isEveryday(file) })
}
