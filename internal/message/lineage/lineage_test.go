package lineage

import (
	"runtime"
	"testing"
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
		{"jetmesh=id:audit, a=1", "a=1", Cause{ID: "id", Tap: "audit"}},
		{"jetmesh=id,jetmesh=~ab,a=1", "a=1", Cause{ID: "id", Action: "ab"}},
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
	type transaction struct{ _ *int }
	tx := new(transaction)
	OfTx(tx).Offer("first")
	OfTx(tx).Offer("second")
	runtime.GC()
	if same, other := OfTx(tx).ID(), OfTx(new(transaction)).ID(); same != "first" || other != "" {
		t.Fatalf("got %q, and %q for another transaction; want \"first\" and none", same, other)
	}
	for range 10 {
		for range minSweep / 2 {
			OfTx(new(transaction))
		}
		runtime.GC()
	}
	if n, id := len(txTraces.of), OfTx(tx).ID(); n > 2*minSweep || id != "first" {
		t.Errorf("%d traces are kept, and the open transaction's is %q; want at most %d, and \"first\"", n, id, 2*minSweep)
	}
}

func BenchmarkOfTx(b *testing.B) {
	for b.Loop() {
		OfTx(new([3]*int)).Offer("id")
	}
}
