//go:build full && unix

package drill

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// The short form of `make soak`, on the clock as it is. Its plan kills a relay, a handler, a webhook process and Postgres,
// pauses a subscription and wipes the store. A truncate would wait until everything is settled. The rule pause is one about time, which
// a machine that is busy with other tests may not keep.
func TestMeshWithstandsFaults(t *testing.T) {
	t.Parallel()
	const seed = 1990689
	kinds := slices.DeleteFunc(Kinds(1), func(k Kind) bool { return k == Clock || k == Truncate || k == Settings || k == Isolate || k == Vanish })
	kinds = slices.DeleteFunc(kinds, func(k Kind) bool { return k == Rewind }) // it would hold up the wipe, and has a test of its own
	report, err := Run(t.Context(), Config{Seed: seed, Duration: 25 * time.Second, Kinds: kinds, Ignore: []string{"pause"}, Progress: &lines{t: t}})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	report.Write(&out)
	if !report.Clean() {
		t.Fatal(out.String())
	}
	t.Log(out.String())
	faults := 0
	for _, n := range report.Faults {
		faults += n
	}
	if planned := len(Plan(seed, 25*time.Second, 1, kinds...)); faults != planned || planned < 5 || report.Events < 100 {
		t.Errorf("%d faults of %d and %d events, want all of at least 5, and 100", faults, planned, report.Events)
	}
	if report.Published < 10 || len(report.Subscribers) != 4 {
		t.Errorf("got %d published events and %d subscribers, want at least 10, and 4", report.Published, len(report.Subscribers))
	}
	if report.Flows.Done+report.Flows.Undone == 0 {
		t.Error("no flow ended, want some")
	}
	if report.Webhooks.Accepted < 100 {
		t.Errorf("got %d webhooks, want at least 100", report.Webhooks.Accepted)
	}
}

// lines writes progress to the test's log.
type lines struct{ t *testing.T }

func (l *lines) Write(b []byte) (int, error) {
	l.t.Logf("%s", strings.TrimSuffix(string(b), "\n"))
	return len(b), nil
}
