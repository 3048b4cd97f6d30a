package main

import "testing"

func TestGroupTakesOnlyEachAggregatesNextEvent(t *testing.T) {
	for name, c := range map[string]struct {
		numbers []int
		refused int
	}{
		"aggregates pass each other": {[]int{1, 3, 0, 2}, 0},
		"early":                      {[]int{0, 4}, 1},
		"twice":                      {[]int{0, 2, 0}, 1},
	} {
		g, refused := new(run).newGroup(name, 2), 0
		for _, number := range c.numbers {
			if g.arrive(number) != nil {
				refused++
			}
		}
		if refused != c.refused {
			t.Errorf("%s: got %d errors, want %d", name, refused, c.refused)
		}
	}
}
