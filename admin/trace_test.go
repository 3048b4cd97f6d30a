//go:build full

package admin_test

import (
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
)

// A trace shows a token no commands and sagas that it may not see, and says so.
func TestTraceShowsWhatTheTokenMaySee(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	event := meshtest.Event("orders")
	event.AggregateID = "shared"
	s.env.Write(event)
	for _, aggregate := range []string{"shared", "other"} {
		body := `{"consumer":"mall","commandType":"refund","aggregateType":"order","aggregateId":"` + aggregate + `","payload":1}`
		if r := s.ask("POST", base+"/compensation-commands", body); r.status != 201 {
			t.Fatalf("got %v; want status 201", r)
		}
	}
	meshtest.Await(t, "all of it to be told", func() bool {
		r := s.ask("GET", base+"/trace/shared", "")
		return r.status == 200 && strings.Contains(string(r.body), "written: command refund") && !strings.Contains(string(r.body), "incomplete")
	})
	viewer := "Authorization: Bearer " + s.newToken("viewer", "outbox:event:view")
	if r := s.ask("GET", base+"/trace/shared", "", viewer); r.status != 200 || strings.Contains(string(r.body), "refund") ||
		!strings.Contains(string(r.body), "the token lacks the permission outbox:compensation-command:view") || !strings.Contains(string(r.body), "outbox:saga:view") {
		t.Errorf("with a token for events: got %s; want status 200, a body without \"refund\", a body with \"the token lacks the permission outbox:compensation-command:view\", a body with \"outbox:saga:view\"", r)
	}
	if r := s.ask("GET", base+"/trace/other", "", viewer); !r.is(404, "not_found") {
		t.Errorf("of a command alone: got %s; want 404 not_found", r)
	}
}
