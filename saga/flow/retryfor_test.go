package flow

import (
	"testing"
	"time"

	"jetmesh/internal/flows/flowstate"
)

func TestStalledFlowIsDeadAfterItsLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		maxAttempts int
		permanent   bool
		least, most time.Duration
	}{
		"default":         {0, false, 23 * time.Hour, 23*time.Hour + 5*time.Minute},
		"permanent":       {0, true, 55 * time.Minute, time.Hour},
		"own MaxAttempts": {3, false, 3 * time.Second, 3 * time.Second},
	} {
		def, err := Definition[booking]{Name: "booking", MaxAttempts: c.maxAttempts, Steps: []Step[booking]{Sleep[booking](48 * time.Hour)}}.compile()
		if err != nil {
			t.Fatal(err)
		}
		result, err := flowstate.Start(def, flowstate.Flow{ID: "f", Data: []byte(`{"Cents":100,"Tip":0}`)}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		f := result.Flow
		for _, round := range []string{"at first", "after a retry"} {
			began := f.DueAt
			for f.State != flowstate.Dead && f.DueAt.Sub(began) <= c.most {
				f = flowstate.Next(def, f, flowstate.Message{Now: f.DueAt, Type: flowstate.TypeTimer, Timer: f.Timer, Failure: "Done: 503", Permanent: c.permanent}).Flow
			}
			if took := f.Since.Sub(began); f.State != flowstate.Dead || took < c.least {
				t.Errorf("%s, %s: the flow is %s after %s, want dead after %s to %s", name, round, f.State, took, c.least, c.most)
			}
			f = flowstate.Next(nil, f, flowstate.Message{Now: f.Since.Add(time.Hour), Action: flowstate.ActionRetry}).Flow
		}
	}
}
