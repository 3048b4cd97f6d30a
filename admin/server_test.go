package admin_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
)

// Every operation is answered, and nothing else is.
func TestServerAndSpecAgree(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	var want []string
	for _, op := range s.spec.operations {
		want = append(want, op.method+" "+op.path)
		body := ""
		if op.hasBody {
			body = `{"reason":"a test"}`
		}
		// What lacks something required is answered 422 by its own operation.
		if r := s.ask(op.method, op.example(), body); r.status == 405 || r.problem.Code == "no_such_path" || r.status == 500 {
			t.Errorf("%s %s: got %s; want the operation to be routed and not to fail with 500", op.method, op.path, r)
		}
		for _, method := range []string{"PUT", "DELETE", "PATCH", "OPTIONS", "HEAD"} {
			if slices.ContainsFunc(s.spec.operations, func(o specOperation) bool { return o.method == method && o.path == op.path }) {
				continue
			}
			want := 405
			if method == "HEAD" && slices.ContainsFunc(s.spec.operations, func(o specOperation) bool { return o.method == "GET" && o.path == op.path }) {
				want = 401 // it is a GET
			}
			if r := s.raw(method, op.example(), "", nil); r.status != want {
				t.Errorf("%s %s: got %s; want status %v", method, op.path, r, want)
			}
		}
	}
	if len(want) < 34 {
		t.Errorf("the spec has only %d operations", len(want))
	}
	want = append(want, "GET /openapi.json", "GET /livez", "GET /readyz", "GET /metrics")
	var got []string
	for _, route := range s.admin.Routes() {
		if strings.Contains(route, base) || slices.Contains(want, route) { // others are the console's
			got = append(got, route)
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the server has  %q\nthe spec has    %q", got, want)
	}
	for _, path := range []string{"/api", "/api/v1/admin/outbox", base + "/events/", base + "/Events", base + "/events/x/y", "//" + strings.TrimPrefix(base, "/") + "/events", base + "/events/../events"} {
		if r := s.ask("GET", path, ""); !r.is(404, "no_such_path") {
			t.Errorf("GET %s: got %s; want 404 no_such_path", path, r)
		}
	}
	if r := s.ask("GET", base+"/events/replay-batch", ""); !r.is(405, "method_not_allowed") || r.header.Get("Allow") != "POST" {
		t.Errorf("a path of POST alone is taken for an id: %s", r)
	}
}

func TestBadInputIsRefusedByName(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	commands := base + "/compensation-commands"
	valid := `{"consumer":"mall","commandType":"refund","aggregateType":"order","aggregateId":"1"`
	long := strings.Repeat("x", 300)
	for _, test := range []struct {
		method, path, body string
		headers            []string
		status             int
		code, field        string
	}{
		{"GET", commands + "?statu=failed", "", nil, 422, "unknown_field", "statu"},
		{"GET", commands + "?status=lost", "", nil, 422, "invalid_request", "status"},
		{"GET", commands + "?status=", "", nil, 422, "invalid_request", "status"},
		{"GET", commands + "?status=failed&status=failed", "", nil, 422, "invalid_request", "status"},
		{"GET", commands + "?limit=0", "", nil, 422, "invalid_request", "limit"},
		{"GET", commands + "?limit=201", "", nil, 422, "invalid_request", "limit"},
		{"GET", commands + "?limit=1e2", "", nil, 422, "invalid_request", "limit"},
		{"GET", commands + "?limit=99999999999999999999", "", nil, 422, "invalid_request", "limit"},
		{"GET", commands + "?createdFrom=yesterday", "", nil, 422, "invalid_request", "createdFrom"},
		{"GET", commands + "?createdFrom=2026-01-01T00:00:00", "", nil, 422, "invalid_request", "createdFrom"},
		{"GET", commands + "?consumer=" + long, "", nil, 422, "invalid_request", "consumer"},
		{"GET", commands + "?consumer=%00", "", nil, 422, "invalid_request", "consumer"},
		{"GET", commands + "?consumer=%ff", "", nil, 422, "invalid_request", "consumer"},
		{"GET", commands + "?consumer=%zz", "", nil, 422, "invalid_request", "query"},
		{"GET", commands + "?cursor=forged", "", nil, 422, "invalid_cursor", "cursor"},
		{"GET", commands + "?consumer=" + "%27%3B%20drop%20table%20x%3B--", "", nil, 200, "", ""},
		{"GET", commands + "?consumer=*", "", nil, 200, "", ""},
		{"GET", base + "/audit?cursor=forged", "", nil, 422, "invalid_cursor", "cursor"},
		{"GET", base + "/audit?actor=%3E", "", nil, 200, "", ""},
		{"GET", base + "/dead-letters/0", "", nil, 422, "invalid_request", "seq"},
		{"GET", base + "/dead-letters/x", "", nil, 422, "invalid_request", "seq"},
		{"GET", base + "/subscriptions/a.b", "", nil, 422, "invalid_request", "name"},
		{"GET", commands + "/" + "%2e%2e%2f%00", "", nil, 422, "invalid_request", "id"},
		{"GET", commands + "/0198f0a0-0000-7000-8000-000000000000", "", nil, 404, "not_found", ""},
		{"GET", commands, `{}`, nil, 422, "invalid_request", "body"},
		{"POST", commands, ``, nil, 422, "invalid_request", "body"},
		{"POST", commands, `[]`, nil, 422, "invalid_request", "body"},
		{"POST", commands, `{`, nil, 422, "invalid_request", "body"},
		{"POST", commands, valid + `} {}`, nil, 422, "invalid_request", "body"},
		{"POST", commands, `{"consumer":"mall"}`, nil, 422, "invalid_request", "commandType"},
		{"POST", commands, valid + `,"Payload":1}`, nil, 422, "unknown_field", "Payload"},
		{"POST", commands, valid + `,"consumer":"mall"}`, nil, 422, "invalid_request", "consumer"},
		{"POST", commands, valid + `,"payload":1,"payload":2}`, nil, 422, "invalid_request", "payload"},
		{"POST", commands, valid + `,"maxRetries":1.5}`, nil, 422, "invalid_request", "maxRetries"},
		{"POST", commands, valid + `,"maxRetries":1e999999999}`, nil, 422, "invalid_request", "maxRetries"},
		{"POST", commands, valid + `,"maxRetries":1001}`, nil, 422, "invalid_request", "maxRetries"},
		{"POST", commands, valid + `,"maxRetries":null}`, nil, 422, "invalid_request", "maxRetries"},
		{"POST", commands, valid + `,"traceId":"\u0000"}`, nil, 422, "invalid_request", "traceId"},
		{"POST", commands, valid + `,"traceId":"` + "\xff" + `"}`, nil, 422, "invalid_request", "body"},
		{"POST", commands, valid + `,"headers":{"x":1}}`, nil, 422, "invalid_request", "headers.x"},
		{"POST", commands, valid + `,"payload":{}, "payloadBase64":"e30="}`, nil, 422, "invalid_request", "payloadBase64"},
		{"POST", commands, valid + `,"payloadBase64":"*"}`, nil, 422, "invalid_request", "payloadBase64"},
		{"POST", commands, valid + `,"headers":` + strings.Repeat(`{"a":`, 100) + `1` + strings.Repeat(`}`, 101), nil, 422, "invalid_request", "body"},
		{"POST", commands, valid + `,"payload":1,"idempotencyKey":"a b"}`, nil, 422, "invalid_request", "idempotencyKey"},
		{"POST", commands, valid + `}`, []string{"Content-Type: text/plain"}, 415, "unsupported_media_type", ""},
		{"POST", commands, valid + `}`, []string{"Content-Type: "}, 415, "unsupported_media_type", ""},
		{"POST", commands, valid + `}`, []string{"Content-Type: application/json; charset=latin1"}, 415, "unsupported_media_type", ""},
		{"POST", commands, valid + `}`, []string{"Content-Encoding: gzip"}, 415, "unsupported_media_type", ""},
		{"POST", commands, valid + `}`, []string{"Idempotency-Key: a b"}, 422, "invalid_request", "Idempotency-Key"},
		{"POST", commands + "/replay-batch", `{"ids":["a"],"filter":{}}`, nil, 422, "invalid_request", "body"},
		{"POST", commands + "/replay-batch", `{"ids":[]}`, nil, 422, "invalid_request", "ids"},
		{"POST", commands + "/replay-batch", `{"ids":["a",""]}`, nil, 422, "invalid_request", "ids.1"},
		{"POST", commands + "/replay-batch", `{"filter":{"status":"pending"}}`, nil, 422, "invalid_request", "filter.status"},
		{"POST", commands + "/replay-batch", `{"filter":{}}`, nil, 422, "invalid_request", "filter"},
		{"POST", base + "/events/replay-batch", `{"filter":{}}`, nil, 422, "invalid_request", "filter"},
		{"POST", base + "/dead-letters/replay-batch", `{"filter":{}}`, nil, 422, "invalid_request", "filter"},
		{"POST", base + "/events/replay-batch", `{"filter":{"createdTo":"0001-01-01T00:00:00Z"}}`, nil, 422, "invalid_request", "filter.createdTo"},
		{"GET", base + "/events?createdTo=0001-01-01T00:00:00Z", "", nil, 422, "invalid_request", "createdTo"},
		{"POST", commands + "/replay-batch", `{"filter":{"createdTo":"now"}}`, nil, 422, "invalid_request", "filter.createdTo"},
		{"POST", commands + "/x/skip", `{"reason":"` + strings.Repeat("x", 1<<20+4096) + `"}`, nil, 413, "body_too_large", ""},
		{"POST", commands + "/0198f0a0-0000-7000-8000-000000000000/skip", ``, nil, 404, "not_found", ""},
		{"POST", base + "/dead-letters/7/discard", ``, []string{`If-Match: "1"`}, 422, "invalid_request", "If-Match"},
		{"GET", commands, "", []string{"X-Long: " + strings.Repeat("x", 20<<10)}, 431, "body_too_large", ""},
		{"GET", commands, "", []string{"Host: evil.example"}, 403, "cross_site", ""},
		{"GET", commands, "", []string{"Host: localhost:1"}, 200, "", ""},
		{"GET", "/openapi.json", "", []string{"Host: evil.example"}, 403, "cross_site", ""},
		{"GET", "/metrics", "", []string{"Host: evil.example"}, 403, "cross_site", ""},
		{"GET", "/livez", "", []string{"Host: evil.example"}, 403, "cross_site", ""},
		{"GET", "/readyz", "", []string{"Host: evil.example:80"}, 403, "cross_site", ""},
		{"POST", commands, valid + `}`, []string{"Origin: http://evil.example"}, 403, "cross_site", ""},
		{"POST", commands, valid + `}`, []string{"Origin: null"}, 403, "cross_site", ""},
		{"POST", commands, valid + `}`, []string{"Sec-Fetch-Site: cross-site"}, 403, "cross_site", ""},
		{"POST", commands, valid + `}`, []string{"Sec-Fetch-Site: same-site"}, 403, "cross_site", ""},
		{"POST", commands, valid + `,"payload":1}`, []string{"Sec-Fetch-Site: same-origin"}, 201, "", ""},
		{"POST", commands, valid + `,"payload":1}`, []string{"Origin: " + s.base}, 201, "", ""},
		{"GET", commands, "", []string{"Authorization: Basic cm9vdDpyb290"}, 401, "unauthenticated", ""},
		{"GET", commands, "", []string{"Authorization: Bearer mesh_abcdefghij_ABCDEFGHIJKLMNOPQRSTUVWXYZ"}, 401, "unauthenticated", ""},
		{"GET", commands, "", []string{"Authorization: Bearer " + s.token + "A"}, 401, "unauthenticated", ""},
	} {
		var r reply
		if !strings.HasPrefix(test.path, base) {
			r = s.raw(test.method, test.path, test.body, test.headers)
		} else {
			r = s.ask(test.method, test.path, test.body, test.headers...)
		}
		name := fmt.Sprintf("%s %s %.120s %.60q", test.method, test.path, test.body, test.headers)
		if !r.is(test.status, test.code) {
			t.Errorf("%s: got %s; want %d %s", name, r, test.status, test.code)
		}
		if test.field != "" && !r.names(test.field) {
			t.Errorf("%s: it does not name %s: %s", name, test.field, r)
		}
		for _, h := range []string{"X-Content-Type-Options: nosniff", "Cache-Control: no-store", "X-Frame-Options: DENY", "Referrer-Policy: no-referrer"} {
			if name, value, _ := strings.Cut(h, ": "); r.header.Get(name) != value {
				t.Errorf("%s: header %s is %q; want %q", test.path, name, r.header.Get(name), value)
			}
		}
		if !strings.Contains(r.header.Get("Content-Security-Policy"), "frame-ancestors 'none'") {
			t.Errorf("%s: the policy is %q; want frame-ancestors 'none'", test.path, r.header.Get("Content-Security-Policy"))
		}
	}
}
