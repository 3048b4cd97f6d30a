package clitest

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"jetmesh/webhook"
)

// A HookReceiver is written with nothing but webhook.Verify.
type HookReceiver struct {
	*httptest.Server
	Mu     sync.Mutex
	secret string
	got    []string // ids of events
	Bodies []string
}

func NewHookReceiver(t *testing.T) *HookReceiver {
	r := &HookReceiver{}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.Mu.Lock()
		defer r.Mu.Unlock()
		body, err := webhook.Verify(req, r.secret)
		if err != nil {
			http.Error(w, err.Error(), webhook.Status(err))
			return
		}
		r.got = append(r.got, req.Header.Get("Webhook-Event-Id"))
		r.Bodies = append(r.Bodies, string(body))
	}))
	t.Cleanup(r.Close)
	return r
}

func (r *HookReceiver) Knows(secret string) {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	r.secret = secret
}

func (r *HookReceiver) Count(id string) int {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	return len(r.got) - len(slices.DeleteFunc(slices.Clone(r.got), func(got string) bool { return got == id }))
}

// SecretIn finds what is printed once.
func SecretIn(t *testing.T, out string) string {
	t.Helper()
	_, rest, ok := strings.Cut(out, "\nsecret ")
	secret, _, _ := strings.Cut(rest, "\n")
	if !ok || !strings.HasPrefix(secret, "whsec_") {
		t.Fatalf("no secret in %q", out)
	}
	return secret
}
