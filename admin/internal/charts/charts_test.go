package charts

import (
	"os"
	"testing"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Watch(func() int { return pgtest.Run(m) })) }

func TestBacklogKeepsTheCohortSmallAndItsWeight(t *testing.T) {
	c := latencySample{weights: map[int64]int64{}}
	const events = 1_000_000
	for last := int64(1000); last <= events; last += 1000 {
		c.pick(last)
	}
	var total int64
	for _, weight := range c.weights {
		total += weight
	}
	if len(c.weights) > maxFollowed || total < events*7/10 || total > events*13/10 {
		t.Errorf("%d events stand for %d; want at most %d that stand for about %d", len(c.weights), total, maxFollowed, events)
	}
}
