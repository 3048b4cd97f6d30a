//go:build soak

package changes

import (
	"strings"
	"testing"
	"time"

	"jetmesh/internal/diagnose/topicwatch"
)

// The services go from 0.7 to this release under traffic, adopt its defaults, keep payloads once, and go back.
func TestSoakUpgradeKeepPayloadsOnceAndGoBackOnACluster(t *testing.T) {
	seventh := buildRelease(t, "seventh", checkOut(t, seventhReleaseCommit, "shop"), "shop")
	this := buildRelease(t, "this", moduleDir(t), "shop")
	adopted := buildRelease(t, "adopted", moduleDir(t), "shop", "-tags", "defaults")
	c := newCompany(t, seventh)
	c.roll(seventh)
	c.migrate(this)
	c.awaitOrders(5)
	const exitConflict = 5
	out, code := c.jetmesh(this, c.shop, "outbox", "keep-payloads", "once")
	for _, older := range []string{"the relay ", "process ", "an admin server"} {
		if code != exitConflict || !strings.Contains(out, older) {
			t.Fatalf("beside 0.7, the switch exited with %d, or did not name %q:\n%s", code, older, out)
		}
	}

	c.roll(this)
	c.roll(adopted)
	for _, s := range c.sites() {
		c.keepPayloadsOnce(this, s)
	}
	c.awaitOrders(30)
	const emptied = `from mesh.outbox where payload is null and consumer = 'points'`
	id := c.value(c.shop, `select id `+emptied+` limit 1`)
	if id == "" {
		t.Fatal("no copy has given up its payload")
	}
	t.Logf("%d copies have given up their payloads", c.number(c.shop, `select count(*) `+emptied))
	payload := c.value(c.shop, `select convert_from(e.payload, 'UTF8') from mesh.topic_event e join mesh.outbox o on o.log_position = e.position where o.id = '`+id+`'`)

	for _, s := range c.sites() {
		c.mustRun(this, s, "outbox", "keep-payloads", "per-copy")
	}
	c.roll(seventh)
	token, _ := c.jetmesh(seventh, c.shop, "token", "create", "--name", "reader", "--permission", "*")
	_, token, _ = strings.Cut(token, "mesh_")
	reader := c.start(seventh, "jetmesh", []string{"JETMESH_TOKEN=mesh_" + strings.Fields(token)[0]}, "events", "show", id, "--admin-url", "http://"+c.shop.adminAddresses[0])
	if err := <-reader.ended; err != nil || !reader.log.Has(payload) {
		t.Errorf("0.7 does not show the payload %s: %v\n%s", payload, err, reader.log.String())
	}
	out, code = c.jetmesh(seventh, c.shop, "subs", "resend", "points", "--owner", "--subscriber", "points", "--from", "1h")
	if code != exitOK || !strings.Contains(out, ", 0 no longer have a payload") {
		t.Errorf("the resend of 0.7 exited with %d, or missed events:\n%s", code, out)
	}
	c.requireFlowsWent(seventh, this)
	c.requireFlowsWent(adopted, seventh)
	c.closeBooks(seventh)
}

// keepPayloadsOnce switches an outbox as soon as the stopped processes of 0.7 no longer count.
func (c *company) keepPayloadsOnce(r release, s *site) {
	c.t.Helper()
	for began := time.Now(); ; time.Sleep(2 * time.Second) {
		out, code := c.jetmesh(r, s, "outbox", "keep-payloads", "once")
		if code == exitOK {
			return
		}
		if time.Since(began) > 2*topicwatch.RegisteredWithin {
			c.t.Fatalf("the switch exited with %d:\n%s", code, out)
		}
	}
}
