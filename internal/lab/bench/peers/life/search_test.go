package main

import "testing"

func TestSearchEndsWithARateThatHeld(t *testing.T) {
	for limit := minRate; limit < 5000; limit += 37 {
		var b bracket
		tried := map[int]bool{}
		err := b.narrow(1000, 13, func(rate int) (bool, error) {
			tried[rate] = true
			return rate <= limit, nil
		})
		if err != nil || !tried[b.held] || b.held > limit || b.failed <= limit || b.failed*100 > b.held*113 {
			t.Errorf("with a limit of %d: got %+v, error %v", limit, b, err)
		}
	}
}

func TestSearchFailsIfNothingHolds(t *testing.T) {
	b := bracket{failed: 1250}
	if err := b.narrow(1000, 13, func(int) (bool, error) { return false, nil }); err == nil {
		t.Errorf("got %+v, want an error", b)
	}
}
