package admin_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
)

const base = "/api/v1/admin/outbox"

// A server is an admin API on a socket.
type server struct {
	t     *testing.T
	env   *meshtest.Env
	admin *admin.Admin
	base  string
	token string // of everything, used where a request names none
	spec  *specification
	stop  func()
}

// serve runs an admin API until the test ends.
func serve(t *testing.T, env *meshtest.Env, change ...func(*admin.Config)) *server {
	t.Helper()
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	cfg := admin.Config{DB: env.Pool, Mesh: m, Logger: env.Log, RequestTimeout: 25 * time.Second} // on a busy machine
	cfg.Webhooks.Resolver = meshtest.NoNames{}
	cfg.Webhooks.AllowedHosts = []string{"127.0.0.1"}
	for _, c := range change {
		c(&cfg)
	}
	a, err := admin.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	a.Peers().SetTimeout(20 * time.Second) // a test of an outbox that hangs restores the default
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	stopRun := env.Run("admin", a.Run)
	stopServe := env.Run("admin's socket", func(ctx context.Context) error { return a.Serve(ctx, l) })
	s := &server{t: t, env: env, admin: a, base: "http://" + l.Addr().String(), stop: func() { stopServe(); stopRun() }}
	meshtest.Await(t, "the admin API to be ready", func() bool { return s.raw("GET", "/readyz", "", nil).status == 200 })
	s.token = s.newToken("root", "*")
	s.spec = readSpec(t, s.raw("GET", "/openapi.json", "", nil).body)
	return s
}

func (s *server) newToken(name string, permissions ...string) string {
	s.t.Helper()
	token, text, err := s.admin.Service.Tokens.Create(s.t.Context(), name, permissions, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	s.awaitToken(token.ID)
	return text
}

// awaitToken waits until the server has a token in memory. Before that it is looked up, and refused if the lookup is slow or one of many.
func (s *server) awaitToken(id string) {
	s.t.Helper()
	meshtest.Await(s.t, "the token to be known", func() bool { return s.admin.Service.Tokens.Knows(id) })
}

type reply struct {
	status  int
	header  http.Header
	body    []byte
	problem client.Problem
}

func (r reply) String() string { return fmt.Sprintf("%d %s", r.status, r.body) }

// is compares status and code, "" for an answer that is no problem.
func (r reply) is(status int, code string) bool { return r.status == status && r.problem.Code == code }

// names reports whether a problem names a field.
func (r reply) names(field string) bool {
	for _, e := range r.problem.Errors {
		if e.Field == field {
			return true
		}
	}
	return false
}

var asker = http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}

// raw asks without a token; headers are "Name: value".
func (s *server) raw(method, path, body string, headers []string) reply {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), method, s.base+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		if name == "Host" {
			req.Host = value
		} else {
			req.Header.Set(name, value)
			if value == "" {
				req.Header.Del(name)
			}
		}
	}
	answer, err := asker.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close()
	r := reply{status: answer.StatusCode, header: answer.Header}
	if r.body, err = io.ReadAll(answer.Body); err != nil {
		s.t.Fatal(err)
	}
	if strings.HasPrefix(answer.Header.Get("Content-Type"), "application/problem+json") && method != "HEAD" {
		if err := json.Unmarshal(r.body, &r.problem); err != nil || r.problem.RequestId == "" || r.problem.Status != r.status {
			s.t.Errorf("%s %s: not a problem of this answer: %s (%v)", method, path, r, err)
		}
	}
	return r
}

// ask asks with the token of everything, or the headers' own, and compares the answer with the spec.
func (s *server) ask(method, path, body string, headers ...string) reply {
	s.t.Helper()
	r := s.raw(method, path, body, append([]string{"Authorization: Bearer " + s.token}, headers...))
	if err := s.spec.check(method, path, r); err != nil {
		s.t.Errorf("%s %s: %s\nis no answer of the spec: %v", method, path, r, err)
	}
	return r
}

// A specification is the document that the server answers, as a client reads it.
type specification struct {
	mu         sync.Mutex // of the compiler
	operations []specOperation
	compiler   *jsonschema.Compiler
}

type specOperation struct {
	method, path, id, permission string
	hasBody                      bool
	responses                    map[string]string // schema's place, by status
}

// specifications holds each document that a server has returned. Compiling one costs more than most tests.
var specifications sync.Map

func readSpec(t *testing.T, text []byte) *specification {
	t.Helper()
	if s, ok := specifications.Load(string(text)); ok {
		return s.(*specification)
	}
	var doc struct {
		Paths map[string]map[string]struct {
			OperationID string          `json:"operationId"`
			Permission  string          `json:"x-permission"`
			RequestBody json.RawMessage `json:"requestBody"`
			Responses   map[string]struct {
				Ref     string `json:"$ref"`
				Content map[string]struct {
					Schema struct {
						Ref string `json:"$ref"`
					} `json:"schema"`
				} `json:"content"`
			} `json:"responses"`
		} `json:"paths"`
	}
	if err := json.Unmarshal(text, &doc); err != nil {
		t.Fatal(err)
	}
	tree, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	s := &specification{compiler: jsonschema.NewCompiler()}
	s.compiler.DefaultDraft(jsonschema.Draft2020)
	s.compiler.AssertFormat()
	if err := s.compiler.AddResource("mem:///spec.json", tree); err != nil {
		t.Fatal(err)
	}
	for path, methods := range doc.Paths {
		for method, o := range methods {
			op := specOperation{strings.ToUpper(method), path, o.OperationID, o.Permission, o.RequestBody != nil, map[string]string{}}
			for status, r := range o.Responses {
				op.responses[status] = "#/components/schemas/Problem"
				if c, ok := r.Content["application/json"]; ok {
					op.responses[status] = c.Schema.Ref
				}
			}
			s.operations = append(s.operations, op)
		}
	}
	specifications.Store(string(text), s)
	return s
}

// check compares an answer with the operation's. Problems of any operation may have these statuses, too.
func (s *specification) check(method, path string, r reply) error {
	path, _, _ = strings.Cut(path, "?")
	place := ""
	for _, op := range s.operations {
		if op.method == method && samePath(op.path, path) && (place == "" || !strings.Contains(op.path, "{")) {
			place = op.responses[fmt.Sprint(r.status)]
		}
	}
	if place == "" && (r.status == 404 || r.status == 405 || r.status == 429 || r.status == 403 || r.status == 413 || r.status == 431 || r.status == 422) {
		place = "#/components/schemas/Problem"
	}
	if place == "" {
		return fmt.Errorf("status %d is not documented", r.status)
	}
	s.mu.Lock()
	schema, err := s.compiler.Compile("mem:///spec.json" + place)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(r.body))
	if err != nil {
		return err
	}
	return schema.Validate(value)
}

func samePath(template, path string) bool {
	a, b := strings.Split(template, "/"), strings.Split(path, "/")
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i] != b[i] && !strings.HasPrefix(a[i], "{") {
			return false
		}
	}
	return true
}

// example is a path of an operation with something in the place of its parameters.
func (o specOperation) example() string {
	return strings.NewReplacer("{id}", "0198f0a0-0000-7000-8000-000000000000", "{seq}", "7", "{name}", "nobody").Replace(o.path)
}
