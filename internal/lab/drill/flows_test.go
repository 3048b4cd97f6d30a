//go:build unix

package drill

import (
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/drill/workload"
)

func TestOracleFindsTornFlows(t *testing.T) {
	t.Parallel()
	now := time.Now()
	done, undone := []FlowEnd{{ID: "f", Done: true, Answers: []int{1, 2, 3, 4}, At: now}}, []FlowEnd{{ID: "f", At: now}}
	for name, c := range map[string]struct {
		trouble         string // at step 2
		ends            []FlowEnd
		effects         []int
		failover, named bool
		want            []string
	}{
		"done":                      {ends: done, effects: []int{1, 2, 3}},
		"undone":                    {ends: undone, effects: []int{1, 2, -2, -1}},
		"undone before any effect":  {ends: undone},
		"torn by a failover":        {ends: undone, effects: []int{1, 2, -1}, failover: true, named: true},
		"torn, and not named":       {ends: undone, effects: []int{1, 2, -1}, failover: true, want: []string{"flow-effects"}},
		"named without a failover":  {ends: undone, named: true, want: []string{"flow-named"}},
		"never ended":               {effects: []int{1}, failover: true, want: []string{"flow-end"}},
		"ended twice":               {ends: slices.Concat(done, undone), want: []string{"flow-end"}},
		"done despite silence":      {trouble: workload.Silent, ends: done, effects: []int{1, 2, 3}, want: []string{"flow-end"}},
		"done without an effect":    {ends: done, effects: []int{1, 3}, want: []string{"flow-effects"}},
		"an effect twice":           {ends: done, effects: []int{1, 2, 2, 3}, want: []string{"flow-effects"}},
		"an effect remains":         {ends: undone, effects: []int{1, 2, -1}, want: []string{"flow-effects"}},
		"undone in forward order":   {ends: undone, effects: []int{1, 2, -1, -2}, want: []string{"flow-effects"}},
		"an undo without an effect": {ends: undone, effects: []int{1, -2, -1}, want: []string{"flow-effects"}},
		"a refusal with an effect":  {trouble: workload.Refuses, ends: undone, effects: []int{1, 2, -2, -1}, want: []string{"flow-effects"}},
		"the end of another flow":   {ends: append([]FlowEnd{{ID: "g"}}, undone...), want: []string{"flow-start"}},
	} {
		e := Evidence{Flows: FlowEvidence{Started: []StartedFlow{{ID: "f", Trouble: c.trouble, At: 2, StartedAt: now}}, Ends: c.ends}}
		for _, step := range c.effects {
			e.Flows.Effects = append(e.Flows.Effects, FlowEffect{ID: "f", Step: max(step, -step), Undo: step < 0})
		}
		if c.named {
			e.Flows.Named = []NamedFlow{{ID: "f"}}
		}
		if c.failover {
			e.Failovers = []span{{now, now}}
		}
		var got []string
		for _, f := range Judge(e) {
			if strings.HasPrefix(f.Rule, "flow-") {
				got = append(got, f.Rule)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got the findings %q, want %q", name, got, c.want)
		}
	}
}

func TestOracleLetsAFailoverNameAFlowThatALateAnswerMoved(t *testing.T) {
	t.Parallel()
	ended := time.Now()
	failover := ended.Add(time.Minute)
	checkpoint := failover.Add(-40 * time.Second)
	for movedAt, want := range map[time.Time]bool{ended: true, checkpoint.Add(time.Second): false, failover.Add(-time.Second): false} {
		history := []flowstate.Entry{
			{At: movedAt, Kind: flowstate.EntryUndoDone},
			{At: failover, Kind: flowstate.EntryDuplicate},
			{At: failover, Kind: flowstate.EntryFailover},
			{At: failover.Add(time.Second), Kind: flowstate.EntryUndoDone},
		}
		e := Evidence{Failovers: []span{{failover, failover}}, Recoveries: []span{{checkpoint, failover}}, Flows: FlowEvidence{
			Started: []StartedFlow{{ID: "f", StartedAt: ended}},
			Ends:    []FlowEnd{{ID: "f", At: ended}},
			Named:   []NamedFlow{{ID: "f", History: history}},
		}}
		if got := slices.ContainsFunc(Judge(e), func(f Finding) bool { return f.Rule == "flow-named" }); got != want {
			t.Errorf("moved %s before the failover: got a finding: %t, want %t", failover.Sub(movedAt), got, want)
		}
	}
}

func TestTraceMustNameWhatItLacks(t *testing.T) {
	t.Parallel()
	c := crossing{events: [2]string{"a", "b"}, sources: [2]string{"first", "second"}}
	var trace client.Trace
	trace.Items = slices.Grow(trace.Items, 1)[:1]
	trace.Items[0].EventId = "a"
	for _, asked := range [][]client.OutboxAnswer{nil, {{Source: "second", Answered: true}}} {
		trace.Asked = asked
		if _, err := c.check(trace); err == nil {
			t.Errorf("a trace that lacks an event passed, with the answers %+v", asked)
		}
	}
	trace.Asked[0].Answered = false
	if complete, err := c.check(trace); complete || err != nil {
		t.Errorf("a trace that names the silent outbox: got %t, %v, want incomplete and no error", complete, err)
	}
}
