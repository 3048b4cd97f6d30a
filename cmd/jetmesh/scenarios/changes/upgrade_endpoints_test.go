//go:build full

package changes

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/webhook"
)

// partners receives the numbered events of several endpoints, each under its name.
type partners struct {
	*httptest.Server
	mu       sync.Mutex
	status   func(name string, n int) int
	attempts map[string]int   // by name and number
	accepted map[string][]int // by name
	ids      map[int]string
}

func newPartners(t *testing.T) *partners {
	p := &partners{attempts: map[string]int{}, accepted: map[string][]int{}, ids: map[int]string{}}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		n, _ := strconv.Atoi(string(body))
		name := r.URL.Path[1:]
		p.mu.Lock()
		defer p.mu.Unlock()
		p.attempts[fmt.Sprint(name, n)]++
		p.ids[n] = r.Header.Get(webhook.HeaderEventID)
		status := p.status(name, n)
		if status == http.StatusOK {
			p.accepted[name] = append(p.accepted[name], n)
		}
		w.WriteHeader(status)
	}))
	t.Cleanup(p.Close)
	return p
}

func (p *partners) answer(status func(name string, n int) int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status = status
}

func (p *partners) got(name string) []int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.accepted[name])
}

func (p *partners) tried(name string, n int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.attempts[fmt.Sprint(name, n)]
}

func numbers(from, to int) (list []int) {
	for n := from; n <= to; n++ {
		list = append(list, n)
	}
	return list
}

// The endpoint "holes" has a dead letter (1), a replay that waits (2), and a failing event (3) before delivered ones.
// With moving, release 0.8 has begun to move the endpoints that it can.
func testStoredEndpoints(t *testing.T, last, this release, moving bool) {
	d, p := newDepot(t, last), newPartners(t)
	p.answer(func(name string, n int) int {
		switch {
		case name == "holes" && n <= 2:
			return http.StatusBadRequest
		case name == "holes" && n == 3, name == "ordered" && n == 5:
			return http.StatusInternalServerError
		}
		return http.StatusOK
	})
	write := func(consumer string, from, to int) {
		d.exec(fmt.Sprintf(`select mesh.write('%s', case n %% 2 when 0 then 'even' else 'odd' end, 'order', '1', n::text) from generate_series(%d, %d) n`, consumer, from, to))
		d.awaitNoRow(`mesh.outbox where published_at is null and consumer in ('orders', 'bulk')`)
	}
	server := d.serve(last, allRoles)
	for name, flags := range map[string]string{
		"holes": "--subscriber orders --retry-client-errors=false", "ordered": "--subscriber orders --ordered", "disabled": "--subscriber orders --type even",
		"paused": "--subscriber orders --ordered", "overflowing": "--subscriber bulk",
	} {
		d.remote(last, "webhooks create --name "+name+" --url "+p.URL+"/"+name+" "+flags)
	}
	queueOf := map[string]string{}
	for _, e := range d.call("GET", "webhook-endpoints", "", "")["items"].([]any) {
		queueOf[e.(map[string]any)["name"].(string)] = e.(map[string]any)["subscription"].(string)
	}
	d.remote(last, "subs pause "+queueOf["paused"]+" --until 1h")
	d.remote(last, "webhooks disable disabled")
	d.remote(last, "webhooks disable overflowing")
	write("orders", 1, 20)
	write("bulk", 101, 160)
	deadLetters := func() int { return len(d.call("GET", "dead-letters", "", "")["items"].([]any)) }
	meshtest.Await(t, "the first requests", func() bool {
		return len(p.got("holes")) == 17 && p.tried("holes", 3) > 0 && p.tried("ordered", 5) > 0 && deadLetters() == 2
	})
	if moving {
		d.jetmesh(last, "topology", "apply", "--webhook-queues", "--webhook-queue-bytes", "8388608", "--webhook-queue-depth", "50")
		d.stop(server) // a running process would take half a minute to see the stream
		server = d.serve(last, allRoles)
		meshtest.Await(t, "the move to begin", func() bool { return d.hasEntry("mesh-webhooks", `"name":"ordered".*"draining":true`) })
		queues := clitest.Must(d.js.Stream(t.Context(), "MESH_HOOKS"))(t)
		pace := time.Tick(time.Second)
		meshtest.Await(t, "the queues to take over", func() bool {
			<-pace
			d.exec(`select mesh.write('orders', 'odd', 'order', 'other', '0')`)
			return clitest.Must(queues.Info(t.Context()))(t).State.LastSeq > 0
		})
	}
	write("orders", 21, 25)
	meshtest.Await(t, "more requests", func() bool { return slices.Contains(p.got("holes"), 25) })
	d.stop(server)
	server = d.serve(last, "relay,admin")
	write("orders", 26, 30)
	d.remote(last, "webhooks resend holes "+d.column(`select id::text from mesh.outbox where payload = '2'`)[0])
	logged := func() int { return len(d.call("GET", "webhook-deliveries?limit=200", "", "")["items"].([]any)) }
	history := logged()
	d.stop(server)

	d.run(this, d.env, exitOK, "would move the waiting events of 5 webhook endpoints", "setup", "--dry-run")
	if moving { // the streams exist, so only the version in NATS holds the queues back
		d.jetmesh(this, "migrate", "up")
		early := d.serve(this, "webhook")
		d.awaitLine(early, "has stored endpoints without a queue")
		d.stop(early)
	}
	for range 2 {
		d.jetmesh(this, "setup", "--webhook-queue-depth", "50")
	}
	if d.hasEntry("mesh-floors", `^tap_hook_`) {
		t.Error("an endpoint's checkpoint is left")
	}
	server = d.serve(this, "relay,admin")
	if now := logged(); now != history {
		t.Errorf("the delivery log had %d entries, and has %d", history, now)
	}
	// After a loss of NATS's data, the refill must begin before the converted backlog.
	d.awaitRow(`mesh.admin_backup where bucket = 'webhook-queues'
		and (document::jsonb #>> '{waits,` + queueOf["paused"] + `,from}')::timestamptz <= (select min(published_at) from mesh.outbox)`)
	write("orders", 31, 32) // before any router has run
	d.stop(server)

	p.answer(func(string, int) int { return http.StatusOK })
	d.serve(this, allRoles)
	others := func(name string) []int { return slices.DeleteFunc(p.got(name), func(n int) bool { return n == 0 }) }
	await := func(name string, want []int) []int {
		t.Helper()
		meshtest.Await(t, "the events of "+name, func() bool {
			return !slices.ContainsFunc(want, func(n int) bool { return !slices.Contains(p.got(name), n) })
		})
		return others(name)
	}
	await("holes", numbers(2, 32))
	if early := slices.Concat(p.got("paused"), p.got("disabled"), p.got("overflowing")); len(early) > 0 || p.tried("holes", 1) != 1 {
		t.Errorf("stopped endpoints got %v, and the dead letter has had %d attempts", early, p.tried("holes", 1))
	}
	for _, command := range []string{"subs resume " + queueOf["paused"], "webhooks enable disabled", "webhooks enable overflowing", "webhooks replay-exhausted holes --since 1h --yes"} {
		d.remote(this, command)
	}
	await("overflowing", numbers(101, 160))
	for name, want := range map[string][]int{
		"holes": numbers(1, 32), "ordered": numbers(1, 32), "paused": numbers(1, 32), "disabled": slices.DeleteFunc(numbers(1, 32), func(n int) bool { return n%2 == 1 }),
	} {
		got := await(name, want)
		if name == "holes" || name == "disabled" {
			slices.Sort(got)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
	for _, row := range d.column(`select convert_from(payload, 'utf8') || ' ' || id from mesh.outbox where aggregate_id = '1' and consumer in ('orders', 'bulk')`) {
		number, id, _ := strings.Cut(row, " ")
		p.mu.Lock()
		if got := p.ids[clitest.Must(strconv.Atoi(number))(t)]; got != id {
			t.Errorf("event %s came with the id %s, want %s", number, got, id)
		}
		p.mu.Unlock()
	}
}

func testUpgradeWithLittleRoom(t *testing.T, last, this release) {
	for _, limit := range []natsd.Config{
		{MaxStore: 8 << 30},
		{ConfigText: []byte(`jetstream { max_file_store: 10GB }
			accounts { A { jetstream { max_file: 8GB }, users: [{user: a, password: a}] } }
			no_auth_user: a`)},
	} {
		d, env := deployment{t: t}, []string{"JETMESH_NATS_URL=" + natstest.Run(t, limit).URL()}
		d.run(last, env, exitOK, "", "topology", "apply")
		d.run(this, env, exitOK, "", "topology", "apply")
		d.run(this, env, exitOK, "NATS had no more room", "doctor", "--database-url=")
	}
}
