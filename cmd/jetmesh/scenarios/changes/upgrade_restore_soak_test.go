//go:build soak

package changes

import (
	"fmt"
	"path/filepath"
	"testing"

	"jetmesh/internal/testkit/meshtest"
)

// Two services go from 0.5 to this release, back and forward again. Each deploy meets open flows and retrying events
// of the other release. At last the bank is restored from a dump that was made under 0.5.
func TestSoakUpgradeBackForwardAndRestoreOnACluster(t *testing.T) {
	fifth := buildRelease(t, "fifth", checkOut(t, fifthReleaseCommit, "shop"), "shop")
	this := buildRelease(t, "this", moduleDir(t), "shop")
	c := newCompany(t, fifth)
	roll := func(r release) {
		t.Helper()
		t.Log("roll to", r.name)
		before := c.lastOrder()
		for _, s := range c.sites() {
			c.mustRun(r, s, "migrate", "validate")
			c.deploy(r, s)
		}
		c.awaitOrders(20)

		c.holdAbove(before)
		open := fmt.Sprintf(`select count(*) from orders where id <= %d and status = ''`, before)
		orders := c.number(c.shop, fmt.Sprintf(`select count(*) from orders where id <= %d`, before))
		points := fmt.Sprintf(`select count(*) from points where id <= %d`, before)
		meshtest.Await(t, "the held orders of the last release to end", func() bool {
			return c.number(c.shop, open) == 0 && c.number(c.bank, points) >= orders
		})
	}

	roll(fifth)
	dump := filepath.Join(t.TempDir(), "dump")
	c.postgresTool("pg_dump", "-Fc", "-f", dump, c.bank.url())
	c.migrate(this)
	c.awaitOrders(5)
	roll(this)
	roll(fifth)
	roll(this)
	for _, way := range [][2]string{{"fifth", "this"}, {"this", "fifth"}} {
		query := fmt.Sprintf(`select count(*) from orders where id %% 5 = 0 and started_by = '%s' and ended_by = '%s'`, way[0], way[1])
		if c.number(c.shop, query) == 0 {
			t.Errorf("no open flow went from %s to %s", way[0], way[1])
		}
	}
	if c.number(c.bank, `select count(distinct given_by) from points where attempt > 1`) != 2 {
		t.Error("one of the releases finished no retry")
	}

	t.Log("restore the bank")
	c.stopSite(c.bank)
	c.postgresTool("psql", "-c", "create database restored", c.bank.url())
	c.bank.database = "restored"
	c.postgresTool("pg_restore", "-d", c.bank.url(), dump)
	c.mustRun(this, c.bank, "migrate", "up")
	const exitUnrepaired = 6
	out, code := c.jetmesh(this, c.bank, "recover", "--yes")
	if code != exitUnrepaired {
		t.Fatalf("recover exited with %d before the bank ran:\n%s", code, out)
	}
	c.deploy(this, c.bank)
	c.awaitOrders(10)
	c.closeBooks(this)
	meshtest.Await(t, "the repair to be complete", func() bool {
		last := out
		out, code = c.jetmesh(this, c.bank, "recover")
		if out != last {
			t.Log(out)
		}
		return code == exitOK
	})
}
