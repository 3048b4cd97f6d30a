//go:build full

package consoletest

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"jetmesh/admin"
	"jetmesh/internal/bench/delay"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// withExhaustedMail starts a mesh whose NATS can be stopped, and returns the id of an exhausted event.
func withExhaustedMail(t *testing.T) (*meshtest.Env, *natsd.Child, string) {
	t.Helper()
	child := natstest.Child(t)
	nc, err := mesh.Connect(child.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	meshtest.Await(t, "a connection", nc.IsConnected)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	_, stopHandler := env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), (&mailServer{}).send))
	id := env.Write(receipt(1, mesh.NoRetries))[0].Row.ID
	env.AwaitStatus(id, "failed")
	stopHandler()
	stopRelay()
	return env, child, id
}

func TestConsoleWorksWhileNATSIsDown(t *testing.T) {
	t.Parallel()
	env, child, id := withExhaustedMail(t)
	s := serve(t, env, func(c *admin.Config) { c.Anonymous = false })
	token := s.token(t, "*")
	meshtest.Await(t, "the overview to have figures", func() bool { return strings.Contains(s.get(t, token, "/overview"), `"state":"attention"`) })
	child.Kill()
	meshtest.Await(t, "the connection to end", func() bool { return !env.NC.IsConnected() })

	b := newTab(t, s.base, desk)
	b.open("/")
	b.sees("Token")
	b.press("Token")
	b.keys(token + kb.Enter)
	for _, text := range []string{"NATS is down", "Works Services can still write events", "Waits Handlers", "Refused Replay, skip, pause", "Figures from NATS are", " old."} {
		b.sees(text)
	}
	b.press("Run checks")
	b.sees("not connected to NATS")
	b.sees("checks passed")
	eval[bool](b, `document.querySelector('.fold').open = true`)
	b.sees("postgres.version")
	b.press("Failures")
	b.sees("Service unavailable")
	b.sees("Failures in webhook endpoints")
	b.open("/events/" + id)
	b.sees("receipt-2")
	b.sees("Service unavailable")
	b.sees("Changes are refused while NATS is down")

	if err := child.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.gone("NATS is down")
	b.open("/audit")
	b.sees("on-call logged in")
	b.sees("recorded after an outage")
}

func TestSlowNATSIsCalledSlow(t *testing.T) {
	t.Parallel()
	env, child, id := withExhaustedMail(t)
	link, url, err := delay.NATS(child.URL(), 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(link.Close)
	nc, err := mesh.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	meshtest.Await(t, "a connection", nc.IsConnected)
	behind := *env
	behind.NC = nc
	b := newTab(t, serve(t, &behind).base, desk)
	b.open("/")
	b.sees("1 exhausted")

	link.SetRoundTrip(4 * time.Second)
	defer link.SetRoundTrip(0)
	b.sees("NATS is slow")
	b.open("/events/" + id)
	b.sees("receipt-2")
	b.sees("NATS is slow")
	b.sees(" old.")
	link.SetRoundTrip(0)
	b.gone("NATS is slow")
}

// get asks the API, and returns the body.
func (s *server) get(t *testing.T, token, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), "GET", s.base+"/api/v1/admin/outbox"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}
