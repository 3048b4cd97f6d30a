//go:build full

package changes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
)

// tapped returns the numbers that a tap of the program tapper has handled, in their order.
func (d *depot) tapped(tap string) (list []int) {
	for _, effect := range d.column(`select name from effects where name like '` + tap + ` %' order by n`) {
		var n int
		clitest.Must(fmt.Sscanf(effect, tap+" %d", &n))(d.t)
		list = append(list, n)
	}
	return list
}

// The tap "holes" has two dead letters (6 and 7), a replay that waits (8), and a failing event (9)
// before handled ones. The stream has dropped events that "late" and "paused" have not got. The rows of 6, 10 and 12 are purged.
func testStoredTaps(t *testing.T, last, this release) {
	d := newDepot(t, last)
	running := []string{"holes", "ordered", "paused", "ownerless", "published"}
	all := append(slices.Clone(running), "late")
	tapper := func(r release, args ...string) *deployed {
		p := d.start(r, "tapper", d.env, args...)
		d.awaitLine(p, "tapper: started")
		return p
	}
	write := func(from, to int) {
		d.exec(fmt.Sprintf(`select mesh.write('orders', 'counted', 'order', '1', n::text), mesh.write('nobody', 'counted', 'order', '1', n::text),
			mesh.publish('counted', 'order', '1', n::text) from generate_series(%d, %d) n`, from, to))
	}
	awaitHandled := func(tap string, n int) {
		t.Helper()
		meshtest.Await(t, fmt.Sprint(n, " events at ", tap), func() bool { return len(d.tapped(tap)) >= n })
	}
	deadLetters := func() (seqs map[string]string) {
		seqs = map[string]string{}
		for _, item := range d.call("GET", "dead-letters", "", "")["items"].([]any) {
			letter := item.(map[string]any)
			seqs[fmt.Sprint(letter["eventId"])] = fmt.Sprint(letter["seq"])
		}
		return seqs
	}

	server := d.start(last, "jetmesh", d.env, "serve", "--roles", "relay,admin", "--admin-listen", d.api, "--stream-retention", "2s")
	d.awaitLine(server, "serve: ready")
	d.stop(tapper(last, all...))
	program := tapper(last, append([]string{"-hold"}, running...)...)
	d.remote(last, "subs pause paused --until 1h")
	write(1, 5)
	awaitHandled("published", 5)
	events := clitest.Must(d.js.Stream(t.Context(), "MESH_EVENTS"))(t)
	meshtest.Await(t, "the stream to be trimmed", func() bool { return clitest.Must(events.Info(t.Context()))(t).State.Msgs == 0 })
	d.stop(server)
	server = d.serve(last, "relay,admin")
	write(6, 20)
	awaitHandled("holes", 16)
	awaitHandled("ordered", 9)
	d.awaitLine(program, "holes failed attempt 3")
	meshtest.Await(t, "three dead letters", func() bool { return len(deadLetters()) == 3 })
	d.stop(program)
	write(21, 25)
	d.awaitRow(`mesh.outbox where published_at is not null having count(*) = 75`)
	idOf := func(n int) string {
		return d.column(fmt.Sprintf(`select id::text from mesh.outbox where consumer = 'orders' and payload = '%d'`, n))[0]
	}
	d.remote(last, "dead replay "+deadLetters()[idOf(8)])
	d.stop(server)
	write(26, 27)
	ids := d.column(`select convert_from(payload, 'utf8') || ' ' || id from mesh.outbox where consumer = 'orders'`)
	d.exec(`delete from mesh.outbox where consumer = 'orders' and payload in ('6', '10', '12')`)

	d.run(this, d.env, exitOK, "6 taps", "setup", "--dry-run")
	for range 2 {
		d.jetmesh(this, "setup")
	}
	if d.hasEntry("mesh-floors", `^tap_`) {
		t.Error("a tap's former checkpoint is left")
	}
	d.serve(this, "relay,admin")
	write(28, 30)
	tapper(this, all...)
	for tap, n := range map[string]int{"holes": 28, "ordered": 30, "late": 30, "ownerless": 30, "published": 30} {
		awaitHandled(tap, n)
	}
	meshtest.Await(t, "two dead letters", func() bool { return len(deadLetters()) == 2 })
	if holes := d.tapped("holes"); slices.Contains(holes, 6) || slices.Contains(holes, 7) || len(d.tapped("paused")) > 0 {
		t.Errorf("dead letters or a paused tap have run: holes got %v, and paused %v", holes, d.tapped("paused"))
	}
	d.remote(this, "subs resume paused")
	for _, seq := range deadLetters() {
		d.remote(this, "dead replay "+seq)
	}
	for _, tap := range all {
		awaitHandled(tap, 30)
	}
	d.awaitNoRow(`mesh.outbox where status <> 'dispatched'`)
	for _, tap := range all {
		got := d.tapped(tap)
		if tap != "ordered" {
			slices.Sort(got)
		}
		if diff := cmp.Diff(numbers(1, 30), got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tap, diff)
		}
	}
	effects := strings.Join(d.column(`select name from effects`), "\n")
	for _, numberAndID := range ids {
		if !strings.Contains(effects, "holes "+numberAndID) {
			t.Errorf("the event %s did not come with its id", numberAndID)
		}
	}
	d.awaitRow(`effects where name like 'holes 9 %' and split_part(name, ' ', 4)::int > 3`)
	if left := deadLetters(); len(left) > 0 {
		t.Errorf("the dead letters %v are left", left)
	}
}
