package remote

import (
	"encoding/json"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
)

func TestTreeShowsThatAnEventWaitsAtAnEndpoint(t *testing.T) {
	t.Parallel()
	var trace client.Trace
	if err := json.Unmarshal([]byte(`{"items": [{"eventId": "e", "subscription": "endpoint archive", "details": {"waitsFor": "archive", "why": "is paused"}}]}`), &trace); err != nil {
		t.Fatal(err)
	}
	for owner, want := range map[[2]string]string{
		{"webhook-topics", "handled"}: ": waiting STEP STATE ID └ paid ├ endpoint archive waiting │ it is paused └ handler for webhook endpoints waiting e",
		{"mail", "taps only"}:         ": waiting STEP STATE ID └ paid ├ endpoint archive waiting │ it is paused └ handler mail waiting e",
		{"mail", "handled"}:           ": waiting STEP STATE ID └ paid ├ endpoint archive waiting │ it is paused └ handler mail handled e",
	} {
		nodes := []client.TraceNode{
			{Id: "r", Kind: client.TraceNodeRequest, State: "handled"},
			{Id: "e", Parent: "r", Depth: 1, Kind: client.TraceNodeEvent, Name: "paid"},
			{Id: "e/", RecordId: "e", Parent: "e", Depth: 2, Kind: client.TraceNodeHandler, Name: owner[0], State: owner[1]},
		}
		var b strings.Builder
		notes := map[string]string{}
		err := operate.PrintTree(&b, inStates(withWaits(nodes, &trace, notes), notes), notes, 0)
		if got := strings.Join(strings.Fields(b.String()), " "); err != nil || !strings.HasSuffix(got, want) {
			t.Errorf("got %q and error %v, want the end %q", got, err, want)
		}
	}
}

func TestTimelineHasTheServersDisplayTextOrElseItsSummary(t *testing.T) {
	t.Parallel()
	var trace client.Trace
	if err := json.Unmarshal([]byte(`{"items": [{"summary": "subscriber a: held", "details": {"displayText": "subscriber a: waiting"}}, {"summary": "subscriber b: held"}]}`), &trace); err != nil {
		t.Fatal(err)
	}
	if lines := timelineOf(&trace, false); lines[0].summary != "subscriber a: held" || lines[0].displayText != "subscriber a: waiting" || lines[1].displayText != "" {
		t.Errorf("got %+v", lines)
	}
}
