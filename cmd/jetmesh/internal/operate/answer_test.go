package operate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
)

// ask asks a server for its relays.
func ask(t *testing.T, ctx context.Context, url string, timeout time.Duration) (Answer[client.RelayList], *Error) {
	t.Helper()
	c, err := client.New(client.Config{URL: url, Timeout: timeout})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	a, err := Call(ctx, c.ListRelays)
	e, ok := errors.AsType[*Error](err)
	if err != nil && !ok {
		t.Fatal(err)
	}
	return a, e
}

func serve(t *testing.T, answer http.HandlerFunc) string {
	server := httptest.NewServer(answer)
	t.Cleanup(server.Close)
	return server.URL
}

func TestRefusalsHaveAnExitCode(t *testing.T) {
	for code, want := range map[string]struct{ status, exit int }{
		"invalid_request": {422, ExitUsage}, "unknown_field": {422, ExitUsage}, "body_too_large": {413, ExitUsage}, "invalid_cursor": {422, ExitUsage},
		"unauthenticated": {401, ExitDenied}, "permission_denied": {403, ExitDenied}, "cross_site": {403, ExitDenied}, "not_found": {404, ExitNotFound},
		"no_such_path": {404, ExitFailed}, "method_not_allowed": {405, ExitFailed}, "illegal_transition": {409, ExitConflict}, "conflict": {409, ExitConflict},
		"precondition_failed": {412, ExitConflict}, "idempotency_key_reused": {409, ExitConflict}, "internal": {500, ExitFailed},
		"of_a_later_version": {404, ExitNotFound},
	} {
		url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(want.status)
			fmt.Fprintf(w, `{"status":%d,"code":%q,"detail":"because"}`, want.status, code)
		})
		if _, err := ask(t, t.Context(), url, 0); err == nil || err.Exit != want.exit || err.Code != code || !strings.Contains(err.Error(), "because") {
			t.Errorf("%s: got %+v, want exit code %d and the server's detail", code, err, want.exit)
		}
	}
}

func TestAnswerIsKeptAsItCame(t *testing.T) {
	url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("ETag", `"3"`)
		fmt.Fprint(w, `{"items":[], "new":true}`)
	})
	if a, err := ask(t, t.Context(), url, 0); err != nil || string(a.WithETag()) != `{"etag":"\"3\"","items":[], "new":true}` {
		t.Errorf("want the body with the ETag as its first field, got %s, %v", a.WithETag(), err)
	}
}

func TestProblemsForProgramsAndPeople(t *testing.T) {
	e := newError("illegal_transition", "Not now", "it cannot be skipped", ExitConflict)
	e.CurrentStatus = "dispatched"
	about := WithTarget("event 1\x1b", e)
	if want := `event 1\x1b: it cannot be skipped; it is dispatched (illegal_transition)`; about.Error() != want {
		t.Errorf("%q, want %q", about.Error(), want)
	}
	body, err := json.Marshal(about)
	if err != nil {
		t.Fatal(err)
	}
	var p struct {
		client.Problem
		Target string
	}
	if err := json.Unmarshal(body, &p); err != nil || p.Code != e.Code || p.Target != "event 1\x1b" || p.CurrentStatus != "dispatched" {
		t.Errorf("want the error's code, target and current status, got %+v, %v", p, err)
	}
	exits := []int{AsProblem(errors.New("a"), true).Exit, AsProblem(errors.New("a"), false).Exit, AsProblem(about, false).Exit}
	if !slices.Equal(exits, []int{ExitUsage, ExitFailed, ExitConflict}) {
		t.Errorf("want the exit codes [2 1 5], got %v", exits)
	}
}

func TestVerdictOfAJob(t *testing.T) {
	for name, tc := range map[string]struct {
		job  client.Job
		exit int
	}{
		"all":              {client.Job{State: client.JobStateSucceeded, Total: 2, Replayed: 2}, ExitOK},
		"none there":       {client.Job{State: client.JobStateSucceeded}, ExitOK},
		"some":             {client.Job{State: client.JobStateSucceeded, Total: 2, Replayed: 1, RefusedCount: 1}, ExitPartial},
		"none":             {client.Job{State: client.JobStateSucceeded, Total: 2, RefusedCount: 2}, ExitConflict},
		"cancelled midway": {client.Job{State: client.JobStateCancelled, Total: 2, Replayed: 1}, ExitPartial},
		"cancelled":        {client.Job{State: client.JobStateCancelled, Total: 2}, ExitFailed},
	} {
		exit := ExitOK
		if e := (*Error)(nil); errors.As(ReportOn(io.Discard, tc.job).Err(), &e) {
			exit = e.Exit
		}
		if exit != tc.exit {
			t.Errorf("%s: exit code %d, want %d", name, exit, tc.exit)
		}
	}
}
