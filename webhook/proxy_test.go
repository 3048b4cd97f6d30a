package webhook_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"sync"
	"testing"

	"jetmesh/webhook"
)

// An egress proxy gets all requests and its password, and none whose host is refused without it; the receiver sees nothing of the password.
func TestProxyGetsWhatMayBeSent(t *testing.T) {
	t.Parallel()
	plain := newReceiver(t, nil)
	secure := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer secure.Close()
	var mu sync.Mutex
	var asked []string
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		asked = append(asked, r.Method+" "+r.Host)
		mu.Unlock()
		if r.Header.Get("Proxy-Authorization") == "" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		if r.Method != http.MethodConnect {
			r.Header.Del("Proxy-Authorization")
			r.RequestURI = ""
			r.URL.Host = plain.Listener.Addr().String()
			answer, err := http.DefaultTransport.RoundTrip(r)
			if err != nil {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			defer answer.Body.Close()
			w.WriteHeader(answer.StatusCode)
			return
		}
		to, err := net.Dial("tcp", secure.Listener.Addr().String())
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer to.Close()
		conn, _, _ := w.(http.Hijacker).Hijack()
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { io.Copy(to, conn); to.Close() }()
		io.Copy(conn, to)
	}))
	defer proxy.Close()
	roots := x509.NewCertPool()
	roots.AddCert(secure.Certificate())
	through, _ := url.Parse(proxy.URL)
	through.User = url.UserPassword("mesh", "hunter2")
	client, err := webhook.NewClient(webhook.ClientConfig{
		Proxy: through.String(), TLSConfig: &tls.Config{RootCAs: roots},
		Resolver: names{"hooks.example": {"93.184.216.34"}, "example.com": {"93.184.216.34"}, "inside.example": {"93.184.216.34", "10.0.0.1"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.CloseIdleConnections()
	for target, reached := range map[string]bool{
		"http://hooks.example/": true, "https://example.com/": true, "http://inside.example/": false, "https://127.0.0.1/": false, "http://169.254.169.254/": false,
	} {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, target, nil)
		answer, err := client.Do(req)
		if err == nil {
			answer.Body.Close()
		}
		refusal := (*webhook.RefusedError)(nil)
		if reached && (err != nil || answer.StatusCode != 200) || !reached && !errors.As(err, &refusal) {
			t.Errorf("%s: got %v, want it reached: %v, and otherwise refused", target, err, reached)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	slices.Sort(asked)
	if !slices.Equal(asked, []string{"CONNECT example.com:443", "POST hooks.example"}) {
		t.Errorf("the proxy was asked for %q, want one CONNECT to example.com:443 and one POST to hooks.example", asked)
	}
	if got := plain.all(); len(got) != 1 || got[0].Header.Get("Proxy-Authorization") != "" {
		t.Errorf("the receiver got %v, want one request without Proxy-Authorization", got)
	}
}
