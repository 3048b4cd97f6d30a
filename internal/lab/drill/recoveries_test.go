//go:build unix

package drill

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestFlowMayBeNamedOnlyUntilTheRelayHasRecovered(t *testing.T) {
	t.Parallel()
	at := func(seconds int) time.Time { return time.Unix(int64(1000+seconds), 0) }
	r := recoveries{last: map[string]checkpoint{}}
	note := func(source, timeline string, seconds int) {
		text := fmt.Sprintf(`{"database":{"timeline":%q,"asked":%q}}`, timeline, at(seconds).Format(time.RFC3339))
		r.note(source, map[string]string{checkpointKey: text}, at(seconds))
	}
	note("a", "1", -110)
	note("a", "1", -50)
	r.note("a", nil, at(-40))
	note("b", "2", 10)
	note("a", "2", 45)
	note("a", "2", 105)
	for started, want := range map[int]bool{-70: true, -40: false, 35: false, 60: true} {
		e := Evidence{Failovers: []span{{at(0), at(1)}}, Recoveries: r.spans, Flows: FlowEvidence{
			Started: []StartedFlow{{ID: "f", StartedAt: at(started)}},
			Ends:    []FlowEnd{{ID: "f", At: at(started + 5)}},
			Named:   []NamedFlow{{ID: "f"}},
		}}
		if got := slices.ContainsFunc(Judge(e), func(f Finding) bool { return f.Rule == "flow-named" }); got != want {
			t.Errorf("a flow that started %d s from the failover is a finding: got %t, want %t", started, got, want)
		}
	}
}
