//go:build full

package admin_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
)

//test:slow
func TestEachOperationAsksForItsPermission(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	permissions, err := admin.Permissions()
	if err != nil {
		t.Fatal(err)
	}
	tokens := map[string]string{}
	for _, p := range permissions {
		tokens[p] = s.newToken(p, p)
	}
	if len(tokens) < 15 {
		t.Errorf("there are only %d permissions; want at least 15", len(tokens))
	}
	for _, op := range s.spec.operations {
		// A request that is refused after the token was looked at, and does nothing.
		body, path := "", op.example()+"?nonsense=1"
		if r := s.raw(op.method, path, body, nil); !r.is(401, "unauthenticated") && !r.is(429, "too_many_requests") || r.status == 401 && r.header.Get("WWW-Authenticate") == "" {
			t.Errorf("%s %s without a token: got %s; want 401 with WWW-Authenticate, or 429", op.method, op.path, r)
		}
		for p, token := range tokens {
			r := s.ask(op.method, path, body, "Authorization: Bearer "+token)
			may := p == op.permission || op.permission == "any"
			switch {
			case may && !r.is(422, "unknown_field") && !r.is(422, "invalid_request"):
				t.Errorf("%s %s with %s: got %s; want 422, because the permission is enough", op.method, op.path, p, r)
			case !may && (!r.is(403, "permission_denied") || !strings.Contains(r.problem.Detail, op.permission)):
				t.Errorf("%s %s with %s: got %s; want 403 permission_denied, naming %s", op.method, op.path, p, r, op.permission)
			}
		}
	}
}

// A body that is far too large is refused before it was sent.
func TestHugeBodyIsRefusedByItsLength(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	conn, err := net.Dial("tcp", strings.TrimPrefix(s.base, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "POST %s/compensation-commands HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", base, 10<<20)
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != 413 || !strings.Contains(string(body), `"code":"body_too_large"`) || answer.Header.Get("Content-Type") != "application/problem+json" {
		t.Errorf("got %d %s, %v; want a 413 problem with the code body_too_large", answer.StatusCode, body, err)
	}
}

// A load balancer's probe names no host.
func TestProbesNeedNoHost(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	conn, err := net.Dial("tcp", strings.TrimPrefix(s.base, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "GET /livez HTTP/1.0\r\n\r\n")
	text, err := io.ReadAll(conn)
	if err != nil || !strings.Contains(string(text), " 200 ") || !strings.HasSuffix(string(text), "alive\n") {
		t.Errorf("got %q, %v; want status 200 and \"alive\"", text, err)
	}
}

// A client that does not go on is cut off; others are answered meanwhile.
//
//test:slow
func TestSlowClientIsCutOff(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	conn, err := net.Dial("tcp", strings.TrimPrefix(s.base, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "POST %s/events HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{", base)
	if r := s.ask("GET", base+"/compensation-commands", ""); r.status != 200 {
		t.Errorf("meanwhile: got %s; want status 200", r)
	}
	if err := conn.SetReadDeadline(time.Now().Add(2 * time.Minute)); err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(bufio.NewReader(conn))
	if err != nil || strings.Contains(string(text), " 200 ") {
		t.Errorf("it was answered %q, %v; want the connection to be closed without a 200", text, err)
	}
}

func TestPayloadIsKeptByteForByte(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	payload := `{ "b" : 1.50e+2,  "a":"<é&\u00e9\u2028>", "a":[ ] , "n": 123456789012345678901234567890 }`
	r := s.ask("POST", base+"/compensation-commands", `{"consumer":"mall","commandType":"refund","aggregateType":"o","aggregateId":"1","payload":`+payload+`}`)
	if r.status != 201 || !strings.Contains(string(r.body), `"payload":`+payload) {
		t.Fatalf("got %v; want status 201 and the payload %s", r, payload)
	}
	var made struct{ Record struct{ ID string } }
	if err := json.Unmarshal(r.body, &made); err != nil {
		t.Fatal(err)
	}
	if r := s.ask("GET", base+"/compensation-commands/"+made.Record.ID, ""); !strings.Contains(string(r.body), `"payload":`+payload) {
		t.Errorf("got %v; want the payload %s", r, payload)
	}
	cmd, _, err := s.admin.Service.Commands.Get(t.Context(), made.Record.ID)
	if err != nil || string(cmd.Payload) != payload {
		t.Errorf("stored is %s, %v; want Payload %v", cmd.Payload, err, payload)
	}
}

func TestAnonymousAnswersOnLoopbackOnly(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t), func(c *admin.Config) { c.Anonymous = true })
	if r := s.raw("GET", base+"/audit", "", nil); r.status != 200 {
		t.Errorf("on loopback: got %s; want status 200", r)
	}
	l, err := net.Listen("tcp", "0.0.0.0:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.admin.Serve(t.Context(), l); err == nil || !strings.Contains(err.Error(), "loopback") {
		t.Errorf("on all addresses: got %v; want an error about loopback", err)
	}
}
