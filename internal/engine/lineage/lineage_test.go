package lineage

import (
	"runtime"
	"testing"
	"time"
)

func TestSplitFindsTheCauseAmongOtherMembers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		state, rest string
		cause       Cause
	}{
		{"", "", Cause{}},
		{"a=1, b=2", "a=1, b=2", Cause{}},
		{"myjetmesh=1", "myjetmesh=1", Cause{}},
		{"jetmesh=id", "", Cause{ID: "id"}},
		{"jetmesh=id:audit, a=1", "a=1", Cause{"id", "audit"}},
		{"a=1, jetmesh=id,jetmesh=other,b=2", "a=1,b=2", Cause{ID: "id"}},
	} {
		if cause, rest := Split(c.state); cause != c.cause || rest != c.rest {
			t.Errorf("Split(%q) = %v, %q; want %v, %q", c.state, cause, rest, c.cause, c.rest)
		}
		if cause, rest := Split(Join(c.cause, c.rest)); cause != c.cause || rest != c.rest {
			t.Errorf("%v and %q came back from Join as %v and %q", c.cause, c.rest, cause, rest)
		}
	}
}

func TestTraceOfATransactionIsFreedWithIt(t *testing.T) {
	t.Parallel()
	type transaction struct{ conn *int }
	tx := new(transaction)
	OfTx(tx).Offer("first")
	OfTx(tx).Offer("second")
	runtime.GC()
	if same, other := OfTx(tx).ID(), OfTx(new(transaction)).ID(); same != "first" || other != "" {
		t.Fatalf("got %q, and %q for another transaction; want \"first\" and none", same, other)
	}
	for deadline := time.Now().Add(time.Minute); ; runtime.GC() {
		left := 0
		txTraces.Range(func(any, any) bool { left++; return true })
		if left == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d traces outlive their transactions; want none", left)
		}
	}
}

func BenchmarkOfTx(b *testing.B) {
	for b.Loop() {
		OfTx(new(struct{ conn *int })).Offer("id")
	}
}
