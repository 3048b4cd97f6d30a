package contracts

import (
	"fmt"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/jsonx/shape"
)

func TestTrialStopsAtItsLimitOfBytes(t *testing.T) {
	one := &trial{reader: shape.Reader{Ignores: true}, waited: map[string]bool{}}
	ts, payload := trials{all: []*trial{one}}, make([]byte, 1<<20)
	for i := 0; ts.tryWaiting(one, fmt.Sprint(i), "", payload); i++ {
	}
	if found := ts.result().Findings; one.Waiting != 256 || len(found) != 1 || found[0].Verdict != client.ContractCannotTell {
		t.Errorf("got %+v after %d MiB, want a doubt after 256", found, one.Waiting)
	}
}

func TestFullListOfFindingsStillTakesABreak(t *testing.T) {
	var fs findings
	for i := range 2 * maxTrialFindings {
		fs.add(shape.Reader{}, "id", shape.Result{{Verdict: shape.CannotTell, Field: fmt.Sprint(i)}}, false)
	}
	for i := range 2 * maxEventIDs {
		fs.add(shape.Reader{}, fmt.Sprint(i), shape.Result{{Verdict: shape.Breaks}}, false)
	}
	last := fs.list[len(fs.list)-1]
	if len(fs.list) != maxTrialFindings+1 || last.Verdict != client.ContractBreaks || last.Events != 2*maxEventIDs || len(last.EventIds) != maxEventIDs {
		t.Errorf("got %d findings that end with %+v, want a full list and the break", len(fs.list), last)
	}
}
