package tier

import (
	"fmt"
	"testing"

	"jetmesh/internal/lab/testkit/fataltest"
)

func TestOnlyTheFullTierMayUseSlowThings(t *testing.T) {
	if full {
		RequireFull(t, "a NATS cluster")
		return
	}
	quick := &fataltest.T{TB: t}
	quick.Fails("a NATS cluster: "+remedy, func() { RequireFull(quick, "a NATS cluster") })
}

func TestBudgetCountsTestsButNotSubtests(t *testing.T) {
	limited := budget{tests: map[string]bool{}}
	for i := range maxWithServers {
		name := fmt.Sprint("Test", i)
		if !limited.admit(name) || !limited.admit(name+"/case") {
			t.Fatalf("%s is refused", name)
		}
	}
	if limited.admit("TestOneMore") {
		t.Error("a test beyond the limit is admitted")
	}
}

func TestUsersTestsHaveNoLimit(t *testing.T) {
	var unlimited budget
	for i := range 2 * maxWithServers {
		if name := fmt.Sprint("Test", i); !unlimited.admit(name) {
			t.Fatalf("%s is refused", name)
		}
	}
}
