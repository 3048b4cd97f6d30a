//go:build soak

package handlers

import "testing"

func TestSoakModelOfFailures(t *testing.T) { checkModel(t, "400", "40") }
