//go:build unix

package drill

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestPlanFollowsFromTheSeed(t *testing.T) {
	for _, cluster := range []int{1, 3} {
		t.Run(fmt.Sprint(cluster), func(t *testing.T) { testPlan(t, cluster) })
	}
	if slices.Equal(Plan(1, time.Minute, 1), Plan(1, time.Minute, 3)) {
		t.Error("a cluster has the plan of one server")
	}
}

func testPlan(t *testing.T, cluster int) {
	long, short := Plan(1, 20*time.Minute, cluster), Plan(1, 2*time.Minute, cluster)
	if !slices.Equal(long, Plan(1, 20*time.Minute, cluster)) {
		t.Error("the same seed makes another plan")
	}
	if slices.Equal(long, Plan(2, 20*time.Minute, cluster)) {
		t.Error("another seed makes the same plan")
	}
	if len(long) < 200 || len(short) < 15 {
		t.Errorf("%d faults in 20 minutes and %d in 2, want at least 200 and 15", len(long), len(short))
	}
	count := map[Kind]int{}
	ends := map[string]time.Duration{}
	for i, f := range long {
		count[f.Kind]++
		if i > 0 && f.At < long[i-1].At {
			t.Errorf("%v comes after %v", f, long[i-1])
		}
		if f.At+f.For > 20*time.Minute {
			t.Errorf("%v outlasts the plan", f)
		}
		if !slices.Contains(f.Kind.targets(cluster), f.Target) {
			t.Errorf("%v has a target that it cannot have", f)
		}
		one := f.Target
		if strings.HasPrefix(one, "nats") { // without two of three the mesh may stand still
			one = "nats"
		}
		if f.At < ends[one] {
			t.Errorf("%v begins before the last fault of %s ends at %s", f, one, ends[one])
		}
		ends[one] = f.At + f.For
		if i < len(short)-8 && f != short[i] {
			t.Errorf("the short plan begins with %v, the long one with %v", short[i], f)
		}
	}
	for _, kind := range Kinds(cluster) {
		if count[kind] < 3 {
			t.Errorf("%d faults of kind %s in 20 minutes", count[kind], kind)
		}
	}
	for _, f := range Plan(1, 20*time.Minute, cluster, Kill, Hold) {
		if f.Kind != Kill && f.Kind != Hold {
			t.Errorf("%v was not asked for", f)
		}
	}
}

func TestKindsAreReadByName(t *testing.T) {
	if kinds, err := ParseKinds("kill,wipe", 1); err != nil || !slices.Equal(kinds, []Kind{Kill, Wipe}) {
		t.Errorf("got %v, %v", kinds, err)
	}
	for list, cluster := range map[string]int{"kill,wippe": 1, "kill,replace": 1, "wipe": 3} {
		if kinds, err := ParseKinds(list, cluster); err == nil {
			t.Errorf("got %v for %s with %d servers", kinds, list, cluster)
		}
	}
}
