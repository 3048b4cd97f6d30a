package admin_test

import (
	"slices"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/flowshop"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

const flowsPath = base + "/flows"

func openFlowShop(t *testing.T) (*meshtest.Env, *flowshop.Shop) {
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	return env, flowshop.Open(t, env)
}

// awaitText returns the first response of a path that contains text.
func (s *server) awaitText(path, text string) (body []byte) {
	s.t.Helper()
	meshtest.Await(s.t, path+" to contain "+text, func() bool {
		body = s.raw("GET", path, "", []string{"Authorization: Bearer " + s.token}).body
		return strings.Contains(string(body), text)
	})
	return body
}

func TestFlowsHideTheirData(t *testing.T) {
	t.Parallel()
	env, shop := openFlowShop(t)
	dead := shop.Dead("O-1")
	s := serve(t, env, func(cfg *admin.Config) { cfg.HiddenFields = []string{"card"} })
	for _, path := range []string{"/flows", "/flows/" + dead, "/trace/" + dead, "/overview"} {
		if body := string(s.awaitText(base+path, "the depot is closed")); strings.Contains(body, flowshop.Card) {
			t.Errorf("%s: got %s; want the error without the card", path, body)
		}
	}
	viewer := "Authorization: Bearer " + s.newToken("viewer", "outbox:saga:view")
	if d := answer[client.FlowDetail](t, s.ask("GET", flowsPath+"/"+dead, "", viewer)); d.Payload != nil || d.Withheld != "outbox:event:view" || len(d.History) == 0 {
		t.Errorf("got %+v; want the history without the data", d)
	}
	blind := "Authorization: Bearer " + s.newToken("blind", "outbox:saga:skip")
	r := s.ask("POST", flowsPath+"/"+dead+"/resolve", `{"reason":"by hand"}`, blind)
	if body := string(r.body); r.status != 200 || strings.Contains(body, "declined") || strings.Contains(body, "depot is") || strings.Contains(body, "no funds") {
		t.Errorf("got %s; want 200 without data and texts", r)
	}
}

func TestStuckFlowsAreReported(t *testing.T) {
	t.Parallel()
	env, shop := openFlowShop(t)
	dead, stalled, overdue := shop.Dead("O-1"), shop.Waiting("O-2"), shop.Waiting("O-3")
	shop.Dead("O-4")
	shop.Waiting("O-5")
	shop.Stall(stalled)
	shop.Delay(overdue)
	s := serve(t, env)
	// All three give up on a Postgres that is slow for a moment.
	causes := decode[client.Overview](t, s.awaitText(base+"/overview", "flow_dead")).Causes
	findings := decode[client.DoctorReport](t, s.awaitText(base+"/doctor", "flows.dead")).Findings
	metrics := string(s.awaitText("/metrics", "jetmesh_flows_open{"))
	for _, want := range []struct{ condition, id, text, finding string }{
		{"dead", dead, "2 flows of ship-order are dead.", "undo_refused"},
		{"stalled", stalled, "1 flow of ship-order is stalled.", "no process knows step payment.collect"},
		{"overdue", overdue, "1 flow of ship-order is overdue.", "consumer flow-ship-order has not handled a deadline"},
	} {
		if !slices.ContainsFunc(causes, func(c client.Cause) bool {
			return c.ErrorCode == "flow_"+want.condition && c.FlowId == want.id && c.Text == want.text && c.NeedsPerson
		}) {
			t.Errorf("got causes %+v; want %q", causes, want.text)
		}
		if !slices.ContainsFunc(findings, func(f client.DoctorFinding) bool {
			return f.Check == "flows."+want.condition && f.Level == "warning" && strings.Contains(f.Found, want.finding)
		}) {
			t.Errorf("got findings %+v; want %q", findings, want.finding)
		}
		if page := answer[client.FlowPage](t, s.ask("GET", flowsPath+"?state="+want.condition, "")); page.Items[len(page.Items)-1].Id != want.id {
			t.Errorf("%s: got %+v; want %s last", want.condition, page.Items, want.id)
		}
	}
	for _, want := range []string{
		`jetmesh_flows_open{flow="ship-order",schema="mesh",state="dead"} 2`, `jetmesh_flows_open{flow="ship-order",schema="mesh",state="running"} 3`,
		`jetmesh_flows_stuck{flow="ship-order",reason="overdue",schema="mesh"} 1`, `jetmesh_flows_stuck{flow="ship-order",reason="stalled",schema="mesh"} 1`,
	} {
		if !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
}
