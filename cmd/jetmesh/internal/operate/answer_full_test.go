//go:build full

package operate

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/devserver/freeport"
)

func TestNoAnswerOfTheAPIHasAdvice(t *testing.T) {
	t.Parallel()
	dead := fmt.Sprint("http://127.0.0.1:", freeport.Take()) // a closed server's port could go to the next one
	answers := func(status int) string {
		return serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
	}
	hangs := serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	for name, tc := range map[string]struct {
		url, code, advice string
		exit              int
		timeout           time.Duration
	}{
		"another server": {answers(http.StatusOK), codeFailed, "--admin-url", ExitFailed, 0},
		"a proxy":        {answers(http.StatusBadGateway), client.CodeUnavailable, "proxy", ExitUnreachable, 0},
		"nothing":        {dead, client.CodeUnavailable, "JETMESH_ADMIN_URL", ExitUnreachable, 0},
		"silence":        {hangs, client.CodeTimeout, "--admin-timeout", ExitUnreachable, 300 * time.Millisecond},
	} {
		if _, err := ask(t, t.Context(), tc.url, tc.timeout); err == nil || err.Code != tc.code || err.Exit != tc.exit || !strings.Contains(err.Error(), tc.url) || !strings.Contains(err.Advice, tc.advice) {
			t.Errorf("%s: got %v, want code %s, exit code %d, the URL and the advice %q", name, err, tc.code, tc.exit, tc.advice)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := ask(t, ctx, hangs, 0); err == nil || err.Exit != ExitInterrupted {
		t.Errorf("got %v, want exit code %d", err, ExitInterrupted)
	}
}
