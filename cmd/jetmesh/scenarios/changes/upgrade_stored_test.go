//go:build full

package changes

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/engine/lastingid"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/kv"
	"jetmesh/webhook"
)

func TestUpgradeFrom08(t *testing.T) {
	t.Parallel()
	last, this := buildEarlier(t, "0.8", "depot", "service", "tapper"), buildThis(t, "depot", "service", "tapper")
	t.Run("all that it has stored opens and finishes once", func(t *testing.T) { testStoredWork(t, last, this) })
	t.Run("endpoints with durables", func(t *testing.T) { t.Parallel(); testStoredEndpoints(t, last, this, false) })
	t.Run("endpoints that were moving to queues", func(t *testing.T) { t.Parallel(); testStoredEndpoints(t, last, this, true) })
	t.Run("taps", func(t *testing.T) { t.Parallel(); testStoredTaps(t, last, this) })
	t.Run("8 GB of storage", func(t *testing.T) { t.Parallel(); testUpgradeWithLittleRoom(t, last, this) })
	t.Run("a team that comes late", func(t *testing.T) { testUpgradeOfATeamThatComesLate(t, last, this) })
}

// A depot is the servers of the program testdata/depot.
type depot struct {
	deployment
	pool     *pgxpool.Pool
	js       jetstream.JetStream
	env      []string
	api      string
	token    string
	receiver *receiver
}

func newDepot(t *testing.T, r release) *depot {
	server, nc := natstest.Start(t)
	d := &depot{deployment: deployment{t: t}, pool: pgtest.Pool(t, nil), js: clitest.Must(jetstream.New(nc))(t), receiver: newReceiver(t)}
	d.api = fmt.Sprint("127.0.0.1:", freeport.Take())
	d.env = []string{"JETMESH_DATABASE_URL=" + d.pool.Config().ConnString(), "JETMESH_NATS_URL=" + server.URL()}
	d.exec(`create table effects (n serial, name text)`)
	d.jetmesh(r, "setup", "--total-bytes", "268435456")
	d.token = regexp.MustCompile(`mesh_\S+`).FindString(d.jetmesh(r, "token", "create", "--name", "test", "--permission", "*"))
	return d
}

func (d *depot) jetmesh(r release, args ...string) string {
	d.t.Helper()
	return d.run(r, d.env, exitOK, "", args...)
}

// remote runs a command of the admin API.
func (d *depot) remote(r release, command string) string {
	d.t.Helper()
	return d.run(r, []string{"JETMESH_ADMIN_URL=http://" + d.api, "JETMESH_TOKEN=" + d.token}, exitOK, "", strings.Fields(command)...)
}

func (d *depot) serve(r release, roles string) *deployed {
	d.t.Helper()
	p := d.start(r, "jetmesh", d.env, "serve", "--roles", roles, "--admin-listen", d.api, "--webhook-ssrf-allowed-hosts", "127.0.0.1")
	d.awaitLine(p, "serve: ready")
	return p
}

func (d *depot) awaitLine(p *deployed, line string) {
	d.t.Helper()
	meshtest.Await(d.t, line, func() bool { return p.log.Has(line) || len(p.ended) > 0 })
	if len(p.ended) > 0 {
		d.t.Fatalf("a process of %s ended: %v", p.release, <-p.ended)
	}
}

func (d *depot) exec(sql string) {
	d.t.Helper()
	clitest.Must(d.pool.Exec(d.t.Context(), sql))(d.t)
}

func (d *depot) column(query string) []string {
	d.t.Helper()
	rows, _ := d.pool.Query(d.t.Context(), query)
	return clitest.Must(pgx.CollectRows(rows, pgx.RowTo[string]))(d.t)
}

// awaitRow waits until a table has a row that meets a condition.
func (d *depot) awaitRow(tableAndCondition string) {
	d.t.Helper()
	meshtest.Await(d.t, "a row in "+tableAndCondition, func() bool { return len(d.column(`select '' from `+tableAndCondition)) > 0 })
}

func (d *depot) awaitNoRow(tableAndCondition string) {
	d.t.Helper()
	var left []string
	defer func() {
		if len(left) > 0 {
			d.t.Log(strings.Join(left, "\n"))
		}
	}()
	meshtest.Await(d.t, "no row in "+tableAndCondition, func() bool {
		left = d.column(`select jsonb_strip_nulls(to_jsonb(r))::text from (select * from ` + tableAndCondition + `) r`)
		return len(left) == 0
	})
}

// hasEntry reports whether a bucket has an entry that matches a pattern, as its key, a space and its value.
func (d *depot) hasEntry(bucket, pattern string) (found bool) {
	d.t.Helper()
	matches := regexp.MustCompile(pattern).MatchString
	err := kv.Open(d.js, bucket).All(d.t.Context(), ">", func(key string, value []byte, _ uint64) {
		found = found || matches(key+" "+string(value))
	})
	return clitest.Must(found, err)(d.t)
}

// call sends a request to the admin API, which must succeed.
func (d *depot) call(method, path, idempotencyKey, body string) (answer map[string]any) {
	d.t.Helper()
	req := clitest.Must(http.NewRequestWithContext(d.t.Context(), method, "http://"+d.api+"/api/v1/admin/outbox/"+path, strings.NewReader(body)))(d.t)
	req.Close = true
	req.Header.Set("Authorization", "Bearer "+d.token)
	req.Header.Set("Content-Type", "application/json")
	if idempotencyKey != "" {
		req.Header.Set("Idempotency-Key", idempotencyKey)
	}
	res := clitest.Must(http.DefaultClient.Do(req))(d.t)
	defer res.Body.Close()
	if err := json.NewDecoder(res.Body).Decode(&answer); err != nil || res.StatusCode >= 300 {
		d.t.Fatalf("%s %s: %s, %v, %v", method, path, res.Status, answer, err)
	}
	return answer
}

// records returns each field of each record that an operator can list or open, by its path.
func (d *depot) records() map[string]any {
	d.t.Helper()
	d.call("GET", "overview", "", "") // waits until the server has counted the events
	fields := map[string]any{}
	var add func(path string, value any)
	add = func(path string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for name, v := range value {
				add(path+"."+name, v)
			}
		case []any:
			for i, v := range value {
				add(fmt.Sprint(path, ".", i), v)
			}
		default:
			fields[path] = value
		}
	}
	for list, id := range map[string]string{
		"events?limit=200": "id", "published-events": "id", "scheduled-events": "id", "recurring-events": "id", "compensation-commands": "id",
		"sagas": "id", "flows": "id", "dead-letters": "seq", "webhook-endpoints": "id", "notification-rules": "id", "jobs": "id", "audit": "seq",
	} {
		items, _ := d.call("GET", list, "", "")["items"].([]any)
		if len(items) == 0 {
			d.t.Errorf("the list %s is empty", list)
		}
		list, _, _ = strings.Cut(list, "?")
		for _, item := range items {
			path := fmt.Sprint(list, "/", item.(map[string]any)[id])
			add(path, item)
			if list != "scheduled-events" && list != "audit" { // these have no page of their own
				add(path, d.call("GET", path, "", ""))
			}
		}
	}
	return fields
}

// holdErasure keeps the erasure of the order "erased" from finishing.
func (d *depot) holdErasure() (release func()) {
	tx := clitest.Must(d.pool.Begin(d.t.Context()))(d.t)
	release = func() { _ = tx.Rollback(context.Background()) }
	d.t.Cleanup(release)
	clitest.Must(tx.Exec(d.t.Context(), `select from mesh.outbox where aggregate_id = 'erased' for update`))(d.t)
	return release
}

// A receiver takes webhooks and notifications. It refuses them until it is opened.
type receiver struct {
	*httptest.Server
	mu       sync.Mutex
	isOpen   bool
	secrets  map[string][]string // by path; each of them must sign a request
	refused  map[string]bool     // by path and id
	accepted map[string]int
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{secrets: map[string][]string{}, refused: map[string]bool{}, accepted: map[string]int{}}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, secret := range r.secrets[req.URL.Path] {
			req.Body = io.NopCloser(strings.NewReader(string(body)))
			if _, err := webhook.Verify(req, secret); err != nil {
				t.Errorf("a request to %s: %v", req.URL.Path, err)
			}
		}
		var message struct{ ID, Name string }
		_ = json.Unmarshal(body, &message) // an event has a name, and a notification has an id
		name := req.URL.Path + " " + message.Name + message.ID
		if !r.isOpen {
			r.refused[name] = true
			w.Header().Set("Retry-After", "2")
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		r.accepted[name]++
	}))
	t.Cleanup(r.Close)
	return r
}

func (r *receiver) with(do func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	do()
}

func (r *receiver) hasRefused(prefix string) (found bool) {
	r.with(func() {
		found = slices.ContainsFunc(slices.Collect(maps.Keys(r.refused)), func(name string) bool { return strings.HasPrefix(name, prefix) })
	})
	return found
}

const (
	allRoles    = "relay,webhook,admin"
	repeatedKey = "ticket-7"
	repeatedAsk = `{"consumer":"paused","eventType":"task","aggregateType":"order","aggregateId":"1","payload":{"Name":"asked"}}`
)

// storeWork lets a release store work of every kind, and stops it. It returns the answer to repeatedAsk.
func (d *depot) storeWork(r release) (asked map[string]any) {
	server := d.serve(r, allRoles)
	hook := func(path, command string) {
		secret := clitest.SecretIn(d.t, d.remote(r, command))
		d.receiver.with(func() { d.receiver.secrets[path] = append(d.receiver.secrets[path], secret) })
	}
	const plainSecret = "a secret of the partner's choice"
	secretFile := filepath.Join(d.t.TempDir(), "secret")
	clitest.WriteFile(d.t, secretFile, []byte(plainSecret))
	d.receiver.with(func() { d.receiver.secrets["/flat"] = []string{plainSecret} })
	hook("/flat", "webhooks create --name flat --subscriber search --url "+d.receiver.URL+"/flat")
	d.remote(r, "webhooks rotate flat --secret-file "+secretFile)
	hook("/ordered", "webhooks create --name ordered --ordered --signature-scheme standard --topic entry.booked --url "+d.receiver.URL+"/ordered")
	hook("/owner", "webhooks create --owner partner --max-attempts 100 --url "+d.receiver.URL+"/owner")
	d.remote(r, "rules create --name each --source outbox.dispatch-failed --to webhook:"+d.receiver.URL+"/notice")
	d.remote(r, "rules create --name people --source outbox.dispatch-failed --to alert:"+d.receiver.URL+"/alert")

	d.awaitLine(server, "subscribers changed") // the endpoints get only the events from now on
	program := d.start(r, "depot", append(d.env, "JETMESH_COMPAT=debounce-key"), "-hold")
	d.awaitLine(program, "depot: written")
	d.awaitRow(`effects where name = 'mail handled'`)
	d.remote(r, "subs pause paused --until 1h")
	asked = d.call("POST", "events", repeatedKey, repeatedAsk)
	d.exec(`select mesh.write('partner', 'task', 'order', '1', '{"Name":"owned"}');
		select mesh.write('search', 'order.edited', 'order', '2', '{"Name":"written"}');
		select mesh.write('mail', 'order.placed', 'order', 'erased', '{"Name":"secret"}');
		select mesh.write('nobody', 'task', 'order', n::text, '{}') from generate_series(1, 12) n`)

	for _, row := range []string{
		`mesh.outbox where consumer = 'mail' and aggregate_id = 'retrying' and retry_count > 0`,
		`mesh.outbox where consumer = 'mail' and aggregate_id = 'postponed' and wait_kind = 'postponed'`,
		`mesh.outbox where consumer = 'ledger' and status = 'failed'`,
		`mesh.outbox where consumer = 'paused' and status = 'dispatching'`,
		`mesh.outbox where event_type = 'late-charge' and status = 'failed'`,
		`mesh.outbox where aggregate_id = 'erased' and status = 'dispatched'`,
		`mesh.flow where definition <> 'asking' and progress::jsonb #>> '{steps,-1,status}' = 'waiting' having count(*) = 3`,
		`mesh.flow where progress::jsonb ? 'format'`,
		`mesh.flow where not progress::jsonb ? 'format'`,
		`mesh.saga where outcome = 'aborting'`,
		`mesh.saga where outcome = 'committed' and service = 'depot'`,
		`effects where name = 'pay killed'`,
		`mesh.topic_scheduled where debounce_key = '1'`,
		`mesh.recurring where cron not like '%fri-sun'`,
		`mesh.meta where keep_payloads is null`,
	} {
		d.awaitRow(row)
	}
	// This comes last, because the backoff of a notification grows while the receiver refuses it.
	d.exec(`select mesh.publish('order.placed', 'order', 'exhausted', '{"Name":"exhausted"}')`)
	for _, name := range []string{"/flat written", "/ordered retrying", "/owner owned", "/notice", "/alert"} {
		meshtest.Await(d.t, "a request to "+name, func() bool { return d.receiver.hasRefused(name) })
	}
	for id, want := range map[string]bool{"random": false, "derived": true} {
		if isDerived := !lastingid.DerivableUntil(d.column(`select id::text from mesh.flow where aggregate_id = '` + id + `'`)[0]).IsZero(); isDerived != want {
			d.t.Errorf("the id of the flow %s is derived: %v", id, isDerived)
		}
	}
	d.kill(program)
	d.stop(server)
	d.exec(`select mesh.publish('order.placed', 'order', 'unsent', '{"Name":"unsent"}')`)
	return asked
}

// entries are the formats in NATS that the test must cover, by bucket.
var entries = map[string][]string{
	"mesh-webhooks": {`^\S+ \{"id":"[^"]+","name":"flat".*"Scheme":"both"`, `"name":"ordered".*"v2":\{`},
	"mesh-floors":   {`^topics=consumer=mail .*"renamedTo"`, `"order\.placed":\{"for".*"order\.placed 2160h0m0s"`, `^own_mail .*"defaults":"0\.8"`, `^own_ledger `},
	"mesh-commands": {`"jetmesh\.outboxes"`},
	"mesh-rules":    {`^notice\.`, `^alert\.`},
	"mesh-admin":    {`^outbox-jobs \[\{`, `^erase-jobs \[\{`, `^idem\.`},
}

// movingFields change by themselves: the server that holds a job renews it, and an endpoint's short pause ends. Its
// waiting events, which a durable called in flight, are pending in a queue. An owner becomes ordered, so its retries block aggregates.
var movingFields = regexp.MustCompile(`^jobs/.*\.updatedAt$|^webhook-endpoints/[^.]+\.(pausedUntil$|health\.|counts\.(inFlight|pending|blockedAggregates)$)`)

// Extend this test with each format that a later change converts.
func testStoredWork(t *testing.T, last, this release) {
	d := newDepot(t, last)
	asked := d.storeWork(last)

	// Without a relay and handlers, the records stand still.
	server := d.serve(last, "admin")
	unwanted := d.column(`select json_agg(id)::text from mesh.outbox where consumer = 'nobody'`)[0]
	skip := d.call("POST", "events/skip-batch", "", `{"ids":`+unwanted+`,"perSecond":1,"reason":"unwanted"}`)["id"].(string)
	d.call("POST", "jobs/"+skip+"/pause", "", `{}`)
	d.stop(server) // the job ends its step
	server = d.serve(last, "admin")
	release := d.holdErasure()
	d.call("POST", "erasures", "", `{"aggregateType":"order","aggregateId":"erased","reason":"asked for"}`)
	before := d.records()
	d.stop(server)
	release()
	for bucket, patterns := range entries {
		for _, pattern := range patterns {
			if !d.hasEntry(bucket, pattern) {
				t.Errorf("no entry of %s matches %s", bucket, pattern)
			}
		}
	}
	if d.hasEntry("mesh-floors", `^own_ledger .*"defaults"`) {
		t.Error("the checkpoint of a service without Defaults names some")
	}
	const schedule = `select concat_ws(' ', cron, zone, since, next_at) from mesh.recurring`
	recurring := d.column(schedule)

	d.run(this, d.env, exitOK, "Tables: upgraded", "setup")

	release = d.holdErasure()
	server = d.serve(this, "admin")
	after := d.records()
	release()
	for _, path := range slices.Sorted(maps.Keys(before)) {
		if before[path] != after[path] && !movingFields.MatchString(path) {
			t.Errorf("%s was %v, and is %v", path, before[path], after[path])
		}
	}
	t.Logf("compared %d fields", len(before))
	if again := d.call("POST", "events", repeatedKey, repeatedAsk); !cmp.Equal(again, asked) {
		t.Errorf("a repeated request got %v, want %v", again, asked)
	}
	d.stop(server)

	d.finishWork(this, skip)
	if got := d.column(schedule); !slices.Equal(got, recurring) {
		t.Errorf("the schedule changed from %q to %q", recurring, got)
	}
	if topics := d.jetmesh(this, "topics", "ls"); !strings.Contains(topics, "90d") {
		t.Errorf("the declared retention is gone:\n%s", topics)
	}
}

// finishWork lets a release finish all work, and checks that each effect has happened once.
func (d *depot) finishWork(r release, pausedJob string) {
	t := d.t
	d.receiver.with(func() { d.receiver.isOpen = true })
	d.serve(r, allRoles)
	d.awaitLine(d.start(r, "depot", d.env), "depot: written")
	if got := d.column(`select name from effects where name like 'paused %'`); len(got) > 0 {
		t.Errorf("the paused subscriber has run: %q", got)
	}
	d.remote(r, "subs resume paused")
	d.remote(r, "jobs resume "+pausedJob)
	d.remote(r, "events replay "+d.column(`select id::text from mesh.outbox where consumer = 'mail' and aggregate_id = 'exhausted'`)[0])

	want := []string{
		"charge asking", "charge derived", "charge final", "charge random", "command retrying", "done derived", "done final", "done random",
		"ledger retrying", "ledger second", "ledger third",
		"mail exhausted", "mail handled", "mail postponed", "mail retrying", "mail scheduled", "mail secret", "mail unsent", "paused asked",
		"pay aborting", "pay killed", "pay paid", "refund asking", "repay aborting", "repay killed",
		"search last", "search written", "sold paid", "undone asking",
	}
	for _, effect := range want {
		d.awaitRow(`effects where name = '` + effect + `'`)
	}
	for _, unfinished := range []string{
		`mesh.outbox where status <> case consumer when 'nobody' then 'skipped' else 'dispatched' end`,
		`mesh.outbox where position('secret' in payload) > 0`,
		`mesh.topic_scheduled`,
		`mesh.flow where state not in ('done', 'undone')`,
		`mesh.saga where outcome not in ('committed', 'compensated')`,
	} {
		d.awaitNoRow(unfinished)
	}
	meshtest.Await(t, "the command and the jobs to end", func() bool {
		return d.call("GET", "compensation-commands", "", "")["items"].([]any)[0].(map[string]any)["status"] == "succeeded" &&
			!d.hasEntry("mesh-admin", `^(outbox|erase)-jobs \[\{`)
	})
	if diff := cmp.Diff(want, d.column(`select name from effects order by name collate "C"`)); diff != "" {
		t.Errorf("effects (-want +got):\n%s", diff)
	}
	if got := d.column(`select name from effects where name like 'ledger %' order by n`); !slices.IsSorted(got) {
		t.Errorf("the ordered subscriber got %q", got)
	}

	requests := []string{"/flat last", "/ordered second", "/ordered third"}
	d.receiver.with(func() { requests = slices.AppendSeq(requests, maps.Keys(d.receiver.refused)) })
	for _, name := range requests {
		var n int
		meshtest.Await(t, "the request "+name, func() bool {
			d.receiver.with(func() { n = d.receiver.accepted[name] })
			return n > 0
		})
	}
	d.receiver.with(func() {
		for name, n := range d.receiver.accepted {
			if n != 1 {
				t.Errorf("the receiver got %s %d times", name, n)
			}
		}
	})
}
