//go:build unix

package drill

import (
	"testing"
	"time"
)

func TestOracleJudgesTheTakeoverAfterAnIsolation(t *testing.T) {
	early := period{0, 15 * time.Second}
	for name, c := range map[string]struct {
		took     time.Duration
		faults   []injectedFault
		findings int
	}{
		"in time":                 {45 * time.Second, nil, 0},
		"too late":                {maxIsolationTime, nil, 1},
		"the standby was frozen":  {maxIsolationTime, []injectedFault{{Fault{Kind: Stop, Target: "handler-2"}, early}}, 0},
		"only a relay was frozen": {maxIsolationTime, []injectedFault{{Fault{Kind: Stop, Target: "relay-1"}, early}}, 1},
	} {
		o := newOracle(Evidence{Isolations: []isolation{{"handler-1", period{0, c.took}}}, Faults: c.faults})
		o.checkIsolations()
		if len(o.findings) != c.findings {
			t.Errorf("%s: got %v, want %d findings", name, o.findings, c.findings)
		}
	}
}
