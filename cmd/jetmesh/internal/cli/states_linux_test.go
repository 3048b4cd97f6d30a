package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// onScreen runs a command on a terminal of 100 columns, and returns its words joined by single spaces.
func onScreen(t *testing.T, line string) string {
	t.Helper()
	_, shown := screenOf(t, line)
	return strings.Join(strings.Fields(shown), " ")
}

// screenOf runs a command on a terminal of 100 columns.
func screenOf(t *testing.T, line string) (code int, screen string) {
	t.Helper()
	ours, theirs := terminal(t)
	if err := unix.IoctlSetWinsize(int(theirs.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 100}); err != nil {
		t.Fatal(err)
	}
	ended := make(chan int, 1)
	go func() {
		defer theirs.Close()
		ended <- runHere(t.Context(), t, strings.Fields(line), theirs, theirs)
	}()
	shown, _ := io.ReadAll(ours) // an error is the terminal's end
	t.Logf("jetmesh %s\n%s", line, shown)
	return <-ended, strings.ReplaceAll(string(shown), "\r", "")
}

func TestTraceFoldsIdenticalAttemptsAndShowsTheNextOne(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Attempt <= 4 {
			return mesh.RetryAfter(time.Millisecond, fmt.Errorf("status 503 after %dms", d.Attempt))
		}
		return mesh.RetryAfter(time.Hour, errors.New("status 429"))
	})
	o.Handle(sub)
	id := o.Write(meshtest.Event("mail"))[0].Row.ID
	o.await("attempt 5 failed", "trace "+id)
	o.await("retrying after 5 failed attempts", "trace "+id)

	out := o.expect(exitOK, "attempts 1-4 failed", "", "trace "+id)
	if strings.Contains(out, "attempt 2") || strings.Count(out, "next attempt in ") != 1 {
		t.Errorf("want folded attempts and one next attempt:\n%s", out)
	}
	o.expect(exitOK, "attempt 2 failed", "", "trace --all "+id)
	if shown := onScreen(t, "trace "+id); !strings.HasPrefix(shown, "This request is retrying at mail: status 429 Request ") || strings.Contains(shown, "attempts 1-4") {
		t.Error("want the answer and the tree, without the timeline")
	}
	if shown := onScreen(t, "trace --timeline "+id); !strings.Contains(shown, "attempts 1-4 failed") || !strings.Contains(shown, "mail: next attempt in ") {
		t.Error("the terminal lacks the folded or the next attempt")
	}
}

func TestListsShowStatesAndStatusTakesThem(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		return map[string]error{"retrying": mesh.RetryAfter(time.Hour, errors.New("busy")), "exhausted": mesh.Permanent(errors.New("refused"))}[d.AggregateID]
	}))
	ids := map[string]string{}
	for _, state := range []string{"handled", "retrying", "exhausted"} {
		e := meshtest.Event("mail")
		e.AggregateID = state
		ids[state] = o.Write(e)[0].Row.ID
	}
	o.AwaitCount("failed", 2)
	o.AwaitCount("dispatched", 1)
	shown := onScreen(t, "events ls")
	for state, id := range ids {
		if !strings.Contains(shown, id+" "+state) {
			t.Errorf("event %s is not shown as %s", id, state)
		}
		if items := answers[client.EventPage](o, exitOK, "events ls --status "+state)[0].Items; len(items) != 1 || items[0].Id != id {
			t.Errorf("--status %s lists %+v", state, items)
		}
	}
	o.expect(exitOK, " dispatched ", "", "events ls --status handled")
	o.expect(exitOK, "1 event would be skipped", "", "events skip --status exhausted --dry-run")
	if items := answers[client.EventPage](o, exitOK, "events ls --status exhausted,handled,pending")[0].Items; len(items) != 2 {
		t.Errorf("three words list %+v, want the exhausted and the handled event", items)
	}
	onScreen(t, "overview")
}

func TestEndpointsGoByTheirNames(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	reach := webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}
	o.admin.Service.WebhookClient = reach
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: o.NC, Mesh: mesh.Config{Logger: o.Log}, Client: reach})
	if err != nil {
		t.Fatal(err)
	}
	o.Run("runner of endpoints", runner.Run)
	o.Relay(outbox.RelayConfig{})
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) }))
	t.Cleanup(receiver.Close)
	create := func(name, more string) string {
		return strings.Fields(o.expect(exitOK, "was created", "", "webhooks create --url "+receiver.URL+" --name "+name+more))[1]
	}
	id := create("acme", " --subscriber orders --retry-client-errors=false")
	event := o.Write(meshtest.Event("orders"))[0].Row.ID
	o.await(event, "dead ls --subscription endpoint:acme")
	o.await("is failing in endpoint acme (1 exhausted)", "overview")
	o.await(event, "webhooks deliveries acme")

	named := func(lines ...string) {
		t.Helper()
		for _, line := range lines {
			if shown := onScreen(t, line); !strings.Contains(shown, "acme") || strings.Contains(shown, " hook_"+id) {
				t.Errorf("jetmesh %s does not call the endpoint by its name", line)
			}
		}
	}
	named("dead ls", "trace "+event, "events show "+event, "events summary --errors", "webhooks deliveries", "subs ls", "subs show endpoint:acme", "webhooks disable "+id)
	o.expect(exitOK, "hook_"+id, "", "dead ls")
	if out := o.expect(exitOK, "attempt 1 at webhook endpoint acme failed", "", "trace "+event); strings.Count(out, "attempt 1 ") != 1 {
		t.Errorf("the one attempt is listed twice:\n%s", out)
	}
	for _, given := range []string{"acme", "endpoint:acme", "hook_" + id} {
		o.expect(exitOK, id, "", "webhooks show "+given)
	}
	o.expect(exitOK, id, "", "audit --target endpoint:acme")
	o.expect(operate.ExitNotFound, "", "globex", "webhooks show globex")
	o.expect(operate.ExitNotFound, "", "globex", "dead discard --yes --subscription endpoint:globex")
	o.expect(operate.ExitDenied, "", "look up endpoint acme", "webhooks enable acme --token "+o.token("outbox:webhook-endpoint:update"))
	if out := o.expect(exitOK, "is failing in hook_", "", "overview --token "+o.token("outbox:event:view")); strings.Contains(out, "acme") {
		t.Errorf("a token that may not see endpoints learns a name: %s", out)
	}
	setVariable(t, "JETMESH_NATS_URL", server.URL())
	named("subs ls", "subs show endpoint:acme")
	if !strings.Contains(onScreen(t, "doctor --timeout 20s"), "endpoint acme: disabled") {
		t.Error("doctor does not call the endpoint by its name")
	}

	twin, other := create("acme", ""), create("other", "")
	o.expect(exitUsage, "", twin, "webhooks rm other acme")
	o.expect(exitOK, other, "", "webhooks show other")
	o.expect(exitOK, "was removed", "", "webhooks rm "+twin)
	named("webhooks rm acme")
}
