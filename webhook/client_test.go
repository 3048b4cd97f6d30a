package webhook_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/webhook"
)

// moving is a name service of one host, which moves.
type moving struct{ to atomic.Pointer[netip.Addr] }

func (m *moving) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return []netip.Addr{*m.to.Load()}, nil
}

// A connection that is never idle does not keep an endpoint at an address that it has left.
//
//test:race
func TestBusyClientFollowsDNSChanges(t *testing.T) {
	t.Parallel()
	var arrived [2]atomic.Int32
	count := func(n int) http.Handler {
		return http.HandlerFunc(func(http.ResponseWriter, *http.Request) { arrived[n].Add(1) })
	}
	before := httptest.NewServer(count(0))
	defer before.Close()
	_, port, _ := net.SplitHostPort(before.Listener.Addr().String())
	l, err := net.Listen("tcp", "127.0.0.2:"+port)
	if err != nil {
		t.Skip("this machine has one loopback address: ", err)
	}
	after := &httptest.Server{Listener: l, Config: &http.Server{Handler: count(1)}}
	after.Start()
	defer after.Close()

	names := new(moving)
	names.to.Store(new(netip.MustParseAddr("127.0.0.1")))
	client, err := webhook.NewClient(webhook.ClientConfig{Resolver: names, AllowedHosts: []string{"hooks.example"}})
	if err != nil {
		t.Fatal(err)
	}
	client.RenewAfter(time.Nanosecond)
	defer client.CloseIdleConnections()
	post := func() {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://hooks.example:"+port+"/", nil)
		answer, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
	}
	post()
	names.to.Store(new(netip.MustParseAddr("127.0.0.2")))
	post()
	if old, now := arrived[0].Load(), arrived[1].Load(); old != 1 || now != 1 {
		t.Errorf("%d requests at the old address, %d at the new one; want 1 at each", old, now)
	}
}

// An attempt is one request, also where net/http would send it again by itself.
func TestAttemptIsSentOnce(t *testing.T) {
	t.Parallel()
	var arrived atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if r.Header.Get("Idempotency-Key") != "k-1" {
			t.Error("the key is missing")
		}
		if arrived.Add(1) > 1 {
			conn, _, _ := w.(http.Hijacker).Hijack()
			conn.Close() // it is handled, and nobody hears of it
		}
	}))
	defer s.Close()
	client, err := webhook.NewClient(webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.CloseIdleConnections()
	for n := range int32(2) {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL, strings.NewReader("{}"))
		req.Header.Set("Idempotency-Key", "k-1")
		answer, err := client.Do(req)
		if err == nil {
			io.Copy(io.Discard, answer.Body)
			answer.Body.Close()
		}
		if (err == nil) != (n == 0) || arrived.Load() != n+1 {
			t.Errorf("request %d: got %v with %d arrivals; want one arrival per request, and success only for the first", n+1, err, arrived.Load())
		}
	}
}

// Receivers write what they were sent in forms of their own.
func TestSecretsAreFoundInEveryForm(t *testing.T) {
	t.Parallel()
	const token, password = `t&k"n/é+hunter2`, "hunter2-of-ann"
	const signs, key = "a-secret-that-signs", "a-secret-that-signs-hunter2" // one begins with the other
	for name, write := range map[string]func(string) string{
		"plain": func(s string) string { return s }, "query": url.QueryEscape, "path": url.PathEscape,
		"JSON": func(s string) string { text, _ := json.Marshal(s); return string(text) },
	} {
		r := newReceiver(t, func(w http.ResponseWriter, r *http.Request, _ int) {
			_, password, _ := r.BasicAuth()
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintln(w, write(r.URL.Query().Get("token")), write(password), write(r.Header.Get("X-Key")))
		})
		e := endpoint(r.URL + "/?a=b&token=" + url.QueryEscape(token))
		e.Secrets = []webhook.Secret{{Value: signs}}
		req := http.Request{Header: http.Header{}}
		req.SetBasicAuth("ann", password)
		e.Headers = map[string]string{"Authorization": req.Header.Get("Authorization"), "X-Key": key}
		if a := send(t, e, meshtest.Event("webhook")); strings.Contains(a.Answer, "hunter2") || strings.Count(a.Answer, "[secret]") != 3 {
			t.Errorf("%s: answer = %s, want three masked secrets", name, a.Answer)
		}
	}
	shown := fmt.Sprint(webhook.ShownHeaders(map[string]string{
		"webhook.secrets": "hunter2", "Webhook.Secret": "hunter2", "webhook.headers.Authorization": "hunter2", "webhook.endpoint": "https://h.example/hunter2",
		"webhook.method": "PUT", "tenant": "t-1",
	}))
	if strings.Contains(shown, "hunter2") || !strings.Contains(shown, "PUT") || !strings.Contains(shown, "t-1") || !strings.Contains(shown, "https://h.example/") {
		t.Errorf("headers are shown as %s, want the secrets masked and the other values kept", shown)
	}
}

// A receiver that speaks no HTTP may say what it was sent, and net/http quotes it.
func TestErrorsOfTheClientHoldNoSecret(t *testing.T) {
	t.Parallel()
	const token = "hunter2-hunter2-hunter2"
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, _ := w.(http.Hijacker).Hijack()
		fmt.Fprintf(conn, "%s#%s\r\n\r\n", r.RequestURI, strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		conn.Close()
	}))
	defer s.Close()
	client, err := webhook.NewClient(webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.CloseIdleConnections()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+"/services/"+token+"?key="+token, nil)
	req.Header.Set("Authorization", "Bearer "+token)
	answer, err := client.Do(req)
	if err == nil {
		answer.Body.Close()
	}
	if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "malformed") {
		t.Errorf("got %v, want an error about a malformed response without the secret", err)
	}
}
