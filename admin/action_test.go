//go:build full

package admin_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

// enqueue makes a command and returns its path and its ETag.
func (s *server) enqueue(key string) (path, etag string) {
	s.t.Helper()
	r := s.ask("POST", base+"/compensation-commands", fmt.Sprintf(`{"consumer":"mall","commandType":"refund","aggregateType":"order","aggregateId":"1","idempotencyKey":%q,"payload":{"secret":"s3cr3t"}}`, key))
	var made struct{ Record struct{ ID string } }
	if r.status != 201 || json.Unmarshal(r.body, &made) != nil {
		s.t.Fatalf("got %v; want status 201, a JSON body", r)
	}
	return base + "/compensation-commands/" + made.Record.ID, r.header.Get("ETag")
}

func (s *server) audit(query string) (page client.AuditPage) {
	s.t.Helper()
	r := s.ask("GET", base+"/audit"+query, "")
	if err := json.Unmarshal(r.body, &page); err != nil || r.status != 200 {
		s.t.Fatalf("got %v, %v; want status 200", r, err)
	}
	return page
}

// A repeated request gets the first one's answer, from whichever process, and only from that token.
func TestRepeatedRequestGetsTheFirstAnswer(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	one, two := serve(t, env), serve(t, env)
	two.token = one.token
	path, _ := one.enqueue("k")
	key := "Idempotency-Key: skip-1"
	first := one.ask("POST", path+"/skip", `{"reason":"x"}`, key)
	if first.status != 200 || first.header.Get("Idempotency-Replayed") != "" {
		t.Fatalf("got %v; want status 200, header Idempotency-Replayed \"\"", first)
	}
	for _, s := range []*server{one, two} {
		r := s.ask("POST", path+"/skip", `{"reason":"x"}`, key)
		if r.status != 200 || string(r.body) != string(first.body) || r.header.Get("Idempotency-Replayed") != "true" || r.header.Get("ETag") != first.header.Get("ETag") {
			t.Errorf("again: got %s %v; want the first response again, with its ETag and Idempotency-Replayed: true", r, r.header)
		}
		if r := s.ask("POST", path+"/skip", `{"reason":"y"}`, key); !r.is(422, "idempotency_key_reused") {
			t.Errorf("another body: got %s; want 422 idempotency_key_reused", r)
		}
		if r := s.ask("POST", path+"/replay", `{"reason":"x"}`, key); !r.is(422, "idempotency_key_reused") {
			t.Errorf("another path: got %s; want 422 idempotency_key_reused", r)
		}
	}
	// To another token it is another key: the action is refused by the command's state, and so it stays.
	other := "Authorization: Bearer " + one.newToken("other", "*")
	for _, replayed := range []string{"", "true"} {
		if r := one.ask("POST", path+"/skip", `{"reason":"x"}`, key, other); !r.is(409, "illegal_transition") || r.header.Get("Idempotency-Replayed") != replayed {
			t.Errorf("another token: got %s %v; want 409 illegal_transition, header Idempotency-Replayed %v", r, r.header, replayed)
		}
	}
	// While a request is at work, a second one is told so.
	if err := one.admin.BeginRepeat(t.Context(), one.rootID(), "busy", admin.Fingerprint("POST", path+"/replay", "", "", "{}")); err != nil {
		t.Fatal(err)
	}
	if r := two.ask("POST", path+"/replay", `{}`, "Idempotency-Key: busy"); !r.is(409, "idempotency_key_in_use") {
		t.Errorf("in flight: got %s; want 409 idempotency_key_in_use", r)
	}
}

func TestActionOnAnotherVersionIsRefused(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	path, etag := s.enqueue("k")
	if r := s.ask("GET", path, ""); r.header.Get("ETag") != etag || etag == "" {
		t.Errorf("%q, and then %q; want the same non-empty ETag twice", etag, r.header.Get("ETag"))
	}
	if r := s.ask("POST", path+"/fail", `{"errorCode":"manual","errorMessage":"no"}`, `If-Match: "1", `+etag); r.status != 200 || r.header.Get("ETag") == etag {
		t.Fatalf("got %v; want status 200 and a new ETag", r)
	}
	if r := s.ask("POST", path+"/skip", ``, "If-Match: "+etag); !r.is(412, "precondition_failed") {
		t.Errorf("got %v; want 412 precondition_failed", r)
	}
	if r := s.ask("POST", path+"/skip", ``, "If-Match: *"); r.status != 200 {
		t.Errorf("got %v; want status 200", r)
	}
	if r := s.ask("POST", path+"/succeed", ``); !r.is(409, "illegal_transition") || r.problem.CurrentStatus != "skipped" {
		t.Errorf("got %v; want 409 illegal_transition, CurrentStatus \"skipped\"", r)
	}
}

// Of many that skip one command at once, one does.
//
//test:race
func TestOneOfManyActionsWins(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	path, _ := s.enqueue("k")
	var mu sync.Mutex
	var wg sync.WaitGroup
	done := map[string]int{}
	for range 30 {
		wg.Go(func() {
			r := s.ask("POST", path+"/skip", ``)
			mu.Lock()
			defer mu.Unlock()
			done[fmt.Sprint(r.status, r.problem.Code, r.problem.CurrentStatus)]++
		})
	}
	wg.Wait()
	if done["200"] != 1 || done["409illegal_transitionskipped"] != 29 {
		t.Errorf("got %v; want one 200 and 29 times 409 illegal_transition", done)
	}
}

// Every action leaves an entry, refused ones too, which holds no secret and no payload.
func TestAuditLogTellsWhoDidWhat(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	viewer := s.newToken("viewer", "outbox:compensation-command:view")
	path, etag := s.enqueue("k")
	id := path[strings.LastIndex(path, "/")+1:]
	s.raw("POST", path+"/skip", "", nil)
	s.ask("POST", path+"/skip", "", "Authorization: Bearer "+viewer)
	s.ask("POST", path+"/skip", `{"reson":1}`)
	s.ask("POST", path+"/skip", `{"reason":"not needed"}`, "traceparent: 01-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01-later")
	s.ask("POST", path+"/skip", ``, "If-Match: "+etag)
	s.ask("POST", path+"/succeed", ``)
	s.ask("POST", base+"/compensation-commands/"+strings.Repeat("0", 36)+"/skip", ``)
	var got []string
	for _, e := range s.audit("").Items {
		got = append(got, strings.TrimRight(fmt.Sprint(e.Actor, " ", e.Action, " ", e.Outcome, " ", e.Status, " ", e.Code, " ", strings.ReplaceAll(e.Target, id, "ID"), " ", e.Reason), " "))
		if e.At.IsZero() || e.RequestId == "" || e.Remote != "127.0.0.1" || e.Permission == "" {
			t.Errorf("got %+v; want At, RequestId and Permission set, and Remote 127.0.0.1", e)
		}
		if (e.Reason != "") != (e.TraceId == "0af7651916cd43dd8448eb211c80319c") {
			t.Errorf("its trace is missing: got %+v; want the request's trace id only in the entry that has a reason", e)
		}
	}
	want := []string{
		"root skipCommand refused 404 not_found " + strings.Repeat("0", 36),
		"root succeedCommand refused 409 illegal_transition ID",
		"root skipCommand refused 412 precondition_failed ID",
		"root skipCommand ok 200  ID not needed",
		"root skipCommand refused 422 unknown_field ID",
		"viewer skipCommand refused 403 permission_denied ID",
		" skipCommand refused 401 unauthenticated ID",
		"root enqueueCommand ok 201  ID",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("the log says\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	for query, n := range map[string]int{"?actor=viewer": 1, "?outcome=ok": 2, "?outcome=failed": 0, "?target=" + id: 7, "?actor=root&outcome=refused&target=" + id: 3} {
		if got := len(s.audit(query).Items); got != n {
			t.Errorf("%s: %d entries, want %d", query, got, n)
		}
	}
	// Page by page the same.
	var paged []string
	for cursor := ""; ; {
		page := s.audit("?limit=3" + cursor)
		for _, e := range page.Items {
			paged = append(paged, fmt.Sprint(e.Seq))
		}
		if page.NextCursor == "" {
			break
		}
		if r := s.ask("GET", base+"/audit?actor=root&cursor="+page.NextCursor, ""); !r.is(422, "invalid_cursor") {
			t.Errorf("with another filter: got %s; want 422 invalid_cursor", r)
		}
		cursor = "&cursor=" + page.NextCursor
	}
	if len(paged) != len(want) {
		t.Errorf("pages hold %v; want %d entries", paged, len(want))
	}
	stream, err := s.admin.Service.Mesh.JetStream().Stream(t.Context(), "MESH_AUDIT")
	if err != nil {
		t.Fatal(err)
	}
	for seq := stream.CachedInfo().State.FirstSeq; seq <= stream.CachedInfo().State.LastSeq; seq++ {
		msg, err := stream.GetMsg(t.Context(), seq)
		if err != nil {
			t.Fatal(err)
		}
		for _, secret := range []string{strings.Split(s.token, "_")[2], strings.Split(viewer, "_")[2], "s3cr3t"} {
			if strings.Contains(string(msg.Data), secret) {
				t.Errorf("an entry holds %s: got %s; want no secrets in the audit log", secret, msg.Data)
			}
		}
	}
	if err := stream.Purge(t.Context()); err == nil {
		t.Error("the log can be purged")
	}
	if err := stream.DeleteMsg(t.Context(), 1); err == nil {
		t.Error("an entry can be deleted")
	}
}

// What began and never ended, since its process did, is shown as failed once it can be at work no more.
func TestActionThatNeverEndedIsShown(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	log := s.admin.Service.Audit
	if err := log.WriteAudit(t.Context(), client.AuditEntry{At: time.Now(), Actor: "root", Action: "skipEvent", Outcome: "begun", RequestId: "r1", Target: "e1"}); err != nil {
		t.Fatal(err)
	}
	if items := s.audit("").Items; len(items) != 0 {
		t.Errorf("while it may be at work: %+v", items)
	}
	log.At(func() time.Time { return time.Now().Add(time.Hour) })
	for _, query := range []string{"", "?outcome=failed", "?actor=root&target=e1"} {
		items := s.audit(query).Items
		if len(items) != 1 || items[0].Outcome != "failed" || items[0].Code != "unfinished" || items[0].Target != "e1" {
			t.Errorf("%s: got %+v; want one failed entry for e1 with code unfinished", query, items)
		}
	}
}

// Nothing is done that the log could not tell of.
func TestNoActionWithoutAudit(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	path, _ := s.enqueue("k")
	js := s.admin.Service.Mesh.JetStream()
	if err := js.DeleteStream(t.Context(), "MESH_AUDIT"); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the key is free again
		if r := s.ask("POST", path+"/skip", ``, "Idempotency-Key: k"); !r.is(503, "unavailable") || !strings.Contains(r.problem.Detail, "audit log") || r.header.Get("Jetmesh-Audit") != "missing" {
			t.Errorf("got %v; want 503 unavailable, Detail with \"audit log\", header Jetmesh-Audit \"missing\"", r)
		}
	}
	if r := s.raw("POST", path+"/skip", ``, nil); !r.is(401, "unauthenticated") || r.header.Get("Jetmesh-Audit") != "missing" {
		t.Errorf("a refusal does not say that its entry is missing: %s", r)
	}
	if r := s.ask("GET", path, ""); !strings.Contains(string(r.body), `"status":"pending"`) {
		t.Errorf("got %v; want a body with \"status\":\"pending\"", r)
	}
	if err := engine.Of(s.admin.Service.Mesh).Topology.ApplyTopology(t.Context(), meshtest.Topology); err != nil {
		t.Fatal(err)
	}
	if r := s.ask("POST", path+"/skip", ``, "Idempotency-Key: k"); r.status != 200 {
		t.Errorf("got %v; want status 200", r)
	}
}

func TestRevokedAndExpiredTokensAreRefused(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	tokens := s.admin.Service.Tokens
	works := func(text string) int {
		return s.raw("GET", base+"/audit", "", []string{"Authorization: Bearer " + text}).status
	}
	token, text, err := tokens.Create(t.Context(), "short", []string{"outbox:audit:view"}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	s.awaitToken(token.ID)
	if works(text) != 200 {
		t.Fatalf("got %+v; want the new token to be accepted", token)
	}
	parts := strings.Split(text, "_")
	for _, wrong := range []string{"", "mesh", parts[0] + "_" + parts[1], "mesh_zzzzzzzzzz_" + parts[2], parts[0] + "_" + parts[1] + "_" + strings.Repeat("A", 26), text + "_", strings.ToLower(text)} {
		if status := works(wrong); status != 401 {
			t.Errorf("%q: status %d; want status 401", wrong, status)
		}
	}
	list, err := tokens.List(t.Context())
	if err != nil || len(list) != 2 || list[0].SecretHash != "" || list[1].SecretHash != "" {
		t.Errorf("got %+v, %v; want two tokens without SecretHash", list, err)
	}
	meshtest.Await(t, "its use to be noted", func() bool {
		list, err := tokens.List(t.Context())
		return err == nil && slices.ContainsFunc(list, func(x admin.Token) bool { return x.ID == token.ID && !x.LastUsedAt.IsZero() })
	})
	other, kept, err := tokens.Create(t.Context(), "other", []string{"*"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	s.awaitToken(other.ID)
	if works(kept) != 200 {
		t.Fatalf("got %+v; want the new token to be accepted", other)
	}
	if _, err := tokens.Revoke(t.Context(), other.ID); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the revoked token to be refused", func() bool { return works(kept) == 401 })
	for range 10 {
		if status := works(kept); status != 401 {
			t.Errorf("status %d of a revoked token; want status 401", status)
		}
	}
	tokens.At(func() time.Time { return time.Now().Add(2 * time.Hour) })
	if status := works(text); status != 401 {
		t.Errorf("an expired token: status %d; want status 401", status)
	}
	for _, bad := range []struct {
		name        string
		permissions []string
		lifetime    time.Duration
	}{{"", []string{"*"}, 0}, {"a\nb", []string{"*"}, 0}, {"a", nil, 0}, {"a", []string{"outbox:event:*"}, 0}, {"a", []string{"*"}, -1}} {
		if _, _, err := tokens.Create(t.Context(), bad.name, bad.permissions, bad.lifetime); err == nil {
			t.Errorf("%+v is accepted; want an error", bad)
		}
	}
	if _, err := tokens.Revoke(t.Context(), text); err == nil || strings.Contains(err.Error(), parts[2]) {
		t.Errorf("revoked by its text: got %v; want an error that does not contain the secret", err)
	}
}

// While NATS is away, known tokens stay good, and what needs NATS says so; it works again by itself.
func TestServersAwayAreNamedAndComeBack(t *testing.T) {
	t.Parallel()
	child := natstest.Child(t)
	nc, err := mesh.Connect(child.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	meshtest.Await(t, "a connection", nc.IsConnected)
	s := serve(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	path, _ := s.enqueue("k")
	if r := s.ask("GET", path, ""); r.status != 200 {
		t.Fatalf("got %v; want status 200", r)
	}
	event := s.env.Write(meshtest.Event("orders"))[0].Row.ID
	child.Kill()
	meshtest.Await(t, "NATS to be away", func() bool { return !nc.IsConnected() })
	// A trace tells what the other server knows, and what could not be asked.
	if r := s.ask("GET", base+"/trace/"+event, ""); r.status != 200 || !strings.Contains(string(r.body), "written: ") || !strings.Contains(string(r.body), `"incomplete":["`) {
		t.Errorf("got %v; want status 200, a body with \"written: \", a body with \"incomplete\":[\"", r)
	}
	for _, r := range []reply{s.ask("GET", path, ""), s.ask("GET", base+"/audit", ""), s.ask("POST", path+"/skip", "{}"), s.ask("POST", path+"/skip", "{}", "Idempotency-Key: k")} {
		if !r.is(503, "unavailable") || !strings.Contains(r.problem.Detail, "NATS") {
			t.Errorf("got %v; want 503 unavailable, Detail with \"NATS\"", r)
		}
	}
	if r := s.raw("GET", path, "", []string{"Authorization: Bearer mesh_abcdefghij_ABCDEFGHIJKLMNOPQRSTUVWXYZ"}); !r.is(401, "unauthenticated") {
		t.Errorf("an unknown token: got %s; want 401 unauthenticated", r)
	}
	if r := s.raw("GET", "/metrics", "", nil); !strings.Contains(string(r.body), "\njetmesh_build_info{") {
		t.Errorf("the metrics lack the version: %s", r)
	}
	if r := s.raw("GET", "/livez", "", nil); r.status != 200 {
		t.Errorf("got %v; want status 200", r)
	}
	meshtest.Await(t, "it to be not ready", func() bool {
		r := s.raw("GET", "/readyz", "", nil)
		return r.status == 503 && strings.Contains(string(r.body), "NATS")
	})
	if err := child.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "it to be ready again", func() bool { return s.raw("GET", "/readyz", "", nil).status == 200 })
	meshtest.Await(t, "the command to be skipped", func() bool { return s.ask("POST", path+"/skip", "{}").status == 200 })
}

// While Postgres is away, or takes no part in anything, lists end with a clear answer within the time of a request; they
// work again by themselves.
//
//test:slow
func TestPostgresAwayIsNamedAndComesBack(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	cfg, err := pgxpool.ParseConfig(env.Pool.Config().ConnString())
	if err != nil {
		t.Fatal(err)
	}
	const there, away, silent = 0, 1, 2
	var state atomic.Int32
	dial := cfg.ConnConfig.DialFunc
	cfg.ConnConfig.ConnectTimeout = 2 * time.Second
	cfg.ConnConfig.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		switch state.Load() {
		case away:
			return nil, syscall.ECONNREFUSED
		case silent:
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return dial(ctx, network, addr)
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	s := serve(t, env, func(c *admin.Config) {
		c.DB = pool
		c.RequestTimeout = 3 * time.Second
	})
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	command, _ := serve(t, env).enqueue("k") // by a server whose requests have time
	works := func() bool {
		return s.ask("GET", base+"/events", "").status == 200 && s.ask("GET", base+"/events/"+id, "").status == 200
	}
	meshtest.Await(t, "lists", works)
	for _, fault := range []int32{away, silent} {
		state.Store(fault)
		pool.Reset()
		for _, path := range []string{"/events", "/events?status=failed", "/events/" + id, "/relays"} {
			if r := s.ask("GET", base+path, ""); r.status != 503 || fault == away && !strings.Contains(r.problem.Detail, "Postgres") {
				t.Errorf("%s in fault %d: got %s; want status 503, naming Postgres if it is down", path, fault, r)
			}
		}
		meshtest.Await(t, "what needs no Postgres", func() bool { return s.ask("GET", command, "").status == 200 })
		state.Store(there)
		meshtest.Await(t, "lists again", works)
	}
}
