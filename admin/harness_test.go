package admin_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/webhooks/catalog"
	"jetmesh/mesh"
	"jetmesh/webhook"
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
	cfg := admin.Config{DB: env.Pool, Mesh: m, BackupKey: meshtest.BackupKey, Logger: env.Log, RequestTimeout: 25 * time.Second} // on a busy machine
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

func (s *server) rootID() string { return strings.Split(s.token, "_")[1] }

// as asks with a token, and decodes the answer if it has a status.
func as[T any](s *server, token, method, path, body string, status int) (v T) {
	s.t.Helper()
	r := s.ask(method, base+path, body, "Authorization: Bearer "+token)
	if r.status != status {
		s.t.Fatalf("%s %s: got %s; want status %v", method, path, r, status)
	}
	if err := json.Unmarshal(r.body, &v); err != nil {
		s.t.Fatal(err)
	}
	return v
}

func answer[T any](t *testing.T, r reply) (value T) {
	t.Helper()
	if r.status != 200 || json.Unmarshal(r.body, &value) != nil {
		t.Fatalf("got %s; want status 200, a JSON body", r)
	}
	return value
}

type (
	inCents struct {
		Cents int `json:"cents"`
	}
	inAmount struct {
		Amount int `json:"amount"`
	}
)

func writerOf[T any](eventType string) shape.Writer {
	w, _ := engine.TopicShape(mesh.Topic[T]{Type: eventType})
	return w
}

func reading(subs ...mesh.Subscription) client.ContractCheckRequest {
	var f shape.File
	for _, sub := range subs {
		r, _ := engine.Shapes(sub)
		f.Readers = append(f.Readers, r...)
	}
	return client.ContractCheckRequest{File: f.Encode()}
}

// awaitCheck waits until a viewer's check has the verdict and the findings in want, and returns it.
func (s *server) awaitCheck(r client.ContractCheckRequest, want ...string) (check client.ContractCheck) {
	s.t.Helper()
	body, _ := json.Marshal(r)
	bearer := "Authorization: Bearer " + s.newToken(fmt.Sprint("ci-", time.Now().UnixNano()), "outbox:subscription:view", "outbox:event:view")
	var got []string
	defer func() {
		if !slices.Equal(got, want) {
			s.t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}()
	meshtest.Await(s.t, "the check", func() bool {
		check = client.ContractCheck{}
		reply := s.ask("POST", base+"/contracts/check", string(body), bearer)
		got = []string{reply.String()}
		if reply.status == 200 && json.Unmarshal(reply.body, &check) == nil {
			got = []string{string(check.Verdict)}
		}
		for _, f := range check.Findings {
			if f.Events > 0 {
				f.Detail += fmt.Sprintf(" [%d in %s]", f.Events, f.Outbox)
			}
			got = append(got, f.Detail)
		}
		return slices.Equal(got, want)
	})
	return check
}

func operatorMesh(t *testing.T, env *meshtest.Env) *mesh.Mesh {
	m, err := mesh.New(env.NC, env.Mesh)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func decode[T any](t *testing.T, data []byte) (v T) {
	t.Helper()
	if err := json.Unmarshal(data, &v); err != nil {
		t.Fatalf("%s: got %v; want valid JSON for a %T", data, err, v)
	}
	return v
}

// twoOutboxes are the admin servers of two databases on one NATS. Both accept the first one's token.
func twoOutboxes(t *testing.T) (one, other *server) {
	env := meshtest.New(t)
	one = serve(t, env)
	other = serve(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), env.NC))
	other.awaitToken(one.rootID())
	other.token = one.token
	return one, other
}

const (
	publishedID = "0198f0a0-0000-7000-8000-000000000001"

	// logOneEvent leaves one numbered event, which subscriber loyalty has yet to get.
	logOneEvent = `
	insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id, position, numbered_at)
	values ('` + publishedID + `', 'order.placed', 'order', 'O-1', 'placed-1', '{"card":"4111"}', 'application/json', '{"a":"b"}', 'trace-1', 1, now());
	insert into mesh.topic (event_type, last_position) values ('order.placed', 1);
	insert into mesh.topic_subscriber (consumer, event_type) values ('loyalty', 'order.placed')`

	// copyForLoyalty does what the relay does.
	copyForLoyalty = `
	with moved as (update mesh.topic_subscriber set place = 1 where consumer = 'loyalty')
	insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, headers, trace_id)
	select mesh.topic_copy_id(id, 'loyalty', 0), 'loyalty', event_type, aggregate_type, aggregate_id, payload, content_type,
		jsonb_build_object('` + mesh.PublishedIDHeader + `', id), trace_id from mesh.topic_event`
)

func runStatements(t *testing.T, env *meshtest.Env, statements ...string) {
	t.Helper()
	if _, err := env.Pool.Exec(t.Context(), strings.Join(statements, ";")); err != nil {
		t.Fatal(err)
	}
}

const publicEndpoint = `{"name":"n","url":"https://hooks.invalid/in","secret":"0123456789"}`

// tenantToken returns a token of the tenant acme that all servers know.
func tenantToken(t *testing.T, servers ...*server) string {
	t.Helper()
	stored, token, err := servers[0].admin.Service.Tokens.CreateForTenant(t.Context(), "acme", admin.Tenant{Name: "acme", Consumers: []string{"orders"}}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range servers {
		s.awaitToken(stored.ID)
	}
	servers[0].offerOrders()
	return token
}

// offerOrders lets tenants have the type of meshtest.Event.
func (s *server) offerOrders() {
	s.t.Helper()
	if err := catalog.New(s.admin.Service.Mesh).Put(s.t.Context(), catalog.Type{Name: "order.created", Description: "An order."}); err != nil {
		s.t.Fatal(err)
	}
}

// postAtOnce spreads n requests over the servers, and counts the answers by status.
func postAtOnce(servers []*server, n int, token, path, body string) map[int]int {
	var mu sync.Mutex
	var wg sync.WaitGroup
	statuses := map[int]int{}
	for i := range n {
		wg.Go(func() {
			r := servers[i%len(servers)].ask("POST", base+path, body, "Authorization: Bearer "+token)
			mu.Lock()
			defer mu.Unlock()
			statuses[r.status]++
		})
	}
	wg.Wait()
	return statuses
}

const hookSecret = "s3cr3t of the tests"

// A customer receives webhooks with a right signature.
type customer struct {
	*httptest.Server
	mu      sync.Mutex
	secrets []string
	got     []string // ids of events
}

func newCustomer(t *testing.T) *customer {
	c := &customer{secrets: []string{hookSecret}}
	c.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if _, err := webhook.Verify(r, c.secrets...); err != nil {
			http.Error(w, err.Error(), webhook.Status(err))
			return
		}
		c.got = append(c.got, r.Header.Get(webhook.HeaderEventID))
		w.Write([]byte("thanks for " + r.URL.Query().Get("token")))
	}))
	t.Cleanup(c.Close)
	return c
}

func (c *customer) count(id string) (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, got := range c.got {
		if got == id {
			n++
		}
	}
	return n
}
