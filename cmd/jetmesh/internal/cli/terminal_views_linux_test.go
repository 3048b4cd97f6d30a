//go:build full

package cli

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// adminAnswering stands in for an admin server.
func adminAnswering(t *testing.T, answer func(r *http.Request) (status int, body string)) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, body := answer(r)
		w.Header().Set("Content-Type", "application/json")
		if status != http.StatusOK {
			w.Header().Set("Content-Type", "application/problem+json")
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	setVariable(t, "JETMESH_ADMIN_URL", server.URL)
}

func TestOnlyATerminalAsksForTheLatestDeadLetters(t *testing.T) {
	t.Parallel()
	adminAnswering(t, func(r *http.Request) (int, string) {
		if !r.URL.Query().Has("latest") {
			return http.StatusOK, `{"items": [{"seq": 222}, {"seq": 111}]}`
		}
		return http.StatusOK, `{"items": [{"seq": 222}]}`
	})
	for line, wantEarlier := range map[string]bool{"dead ls": false, "dead ls --history": true, "dead ls -o json": true} {
		if code, shown := screenOf(t, line); code != exitOK || !strings.Contains(shown, "222") || strings.Contains(shown, "111") != wantEarlier {
			t.Errorf("jetmesh %s: exit code %d; want the earlier letter: %t", line, code, wantEarlier)
		}
	}
	if _, out, _ := runCommand(t, "dead", "ls"); !strings.Contains(out, "111") {
		t.Errorf("a pipe lacks the earlier letter:\n%s", out)
	}
}

func TestTerminalReplaysTheDeadLettersThatItLists(t *testing.T) {
	t.Parallel()
	adminAnswering(t, func(r *http.Request) (int, string) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), `"latest":true`) {
			return http.StatusOK, `{"count": 249}`
		}
		return http.StatusOK, `{"count": 449, "items": []}`
	})
	for line, want := range map[string]string{"dead replay --dry-run --type t": "249 dead letters", "dead discard --dry-run --type t": "449 dead letters"} {
		if _, shown := screenOf(t, line); !strings.Contains(shown, want) {
			t.Errorf("jetmesh %s: want %s", line, want)
		}
	}
	if _, out, _ := runCommand(t, "dead", "replay", "--dry-run", "--type", "t"); !strings.Contains(out, "449 dead letters") {
		t.Errorf("a pipe gets %q, want the count of all", out)
	}
}

func TestAlreadyHandledEventsAreNoRefusalsOnATerminal(t *testing.T) {
	t.Parallel()
	adminAnswering(t, func(*http.Request) (int, string) {
		return http.StatusOK, `{"id": "j", "kind": "replay-events", "state": "succeeded", "finishedAt": "2026-01-31T08:00:00Z", "total": 3, "done": 3, "replayed": 2,
			"refusedCount": 1, "alreadyHandled": 1, "refused": [{"id": "e", "code": "illegal_transition", "status": "dispatched", "detail": "it is dispatched"}]}`
	})
	code, shown := screenOf(t, "jobs wait j")
	if code != operate.ExitPartial || !strings.Contains(shown, "0 refused; 1 event was already handled and needed no replay") || strings.Contains(shown, "illegal_transition") {
		t.Errorf("exit code %d, want 6 and no refusal", code)
	}
	if code, out, _ := runCommand(t, "jobs", "wait", "j"); code != operate.ExitPartial || !strings.Contains(out, "2 replayed, 1 refused\n") || !strings.Contains(out, "illegal_transition") {
		t.Errorf("a pipe gets exit code %d and:\n%s", code, out)
	}
}

func TestDeadLettersTakeEitherNameOfASubscriber(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	refuse := func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("refused")) }
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), refuse)
	sub.Name = "shop"
	o.Handle(sub)
	id := o.Write(meshtest.Event("mail"))[0].Row.ID
	o.await(id, "dead ls --subscriber shop")
	o.await(id, "dead ls --subscriber mail")
	for flags, want := range map[string]int{"--subscriber mail": 1, "--subscriber fax": 0, "--consumer mail": 1, "--consumer shop": 0, "--subscription mail": 0} {
		if got := answers[client.BatchPreview](o, exitOK, "dead replay --dry-run "+flags)[0].Count; got != want {
			t.Errorf("dead replay %s counts %d, want %d", flags, got, want)
		}
	}
}

func TestDeadLettersOfARemovedSubscriptionAreNotThoseOfItsSuccessor(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("refused")) })
	_, stop := o.Handle(sub)
	old := o.Write(meshtest.Event("mail"))[0].Row.ID
	o.await(old, "dead ls --subscriber mail")
	o.AwaitStatus(old, outbox.StatusFailed)
	stop()
	if err := engine.Of(o.NewMesh()).Registry.RemoveSubscription(t.Context(), "mail", meshtype.RemoveOptions{Force: true}); err != nil {
		t.Fatal(err)
	}
	sub.Name = "mail-v2"
	o.Handle(sub)
	live := o.Write(meshtest.Event("mail"))[0].Row.ID
	o.await(live, "dead ls --subscriber mail-v2")
	o.await("mail-v2", "subs ls")
	o.expect(exitOK, "", "--subscriber mail-v2", "dead discard --yes --subscriber mail")
	o.expect(exitOK, live, "", "dead ls")
}
