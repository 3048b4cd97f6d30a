//go:build soak

package changes

import (
	"path/filepath"
	"strings"
	"testing"

	"jetmesh/internal/testkit/meshtest"
)

// Two services go from 0.5 to this release, back and forward again. Each deploy meets open flows and retrying events
// of the other release. At last the bank is restored from a dump that was made under 0.5.
func TestSoakUpgradeBackForwardAndRestoreOnACluster(t *testing.T) {
	fifth := buildRelease(t, "fifth", checkOut(t, fifthReleaseCommit, "shop"), "shop")
	this := buildRelease(t, "this", moduleDir(t), "shop")
	c := newCompany(t, fifth)
	c.roll(fifth)
	dump := filepath.Join(t.TempDir(), "dump")
	c.postgresTool("pg_dump", "-Fc", "-f", dump, c.bank.url())
	c.migrate(this)
	c.awaitOrders(5)
	c.roll(this)
	c.roll(fifth)
	c.roll(this)
	c.requireFlowsWent(fifth, this)
	c.requireFlowsWent(this, fifth)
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

// The services go from 0.6 to this release, adopt its defaults, go straight back to 0.6, and forward again.
func TestSoakUpgradeAdoptDefaultsAndGoBackOnACluster(t *testing.T) {
	sixth := buildRelease(t, "sixth", checkOut(t, sixthReleaseCommit, "shop"), "shop")
	this := buildRelease(t, "this", moduleDir(t), "shop")
	adopted := buildRelease(t, "adopted", moduleDir(t), "shop", "-tags", "defaults")
	c := newCompany(t, sixth)
	c.roll(sixth)
	c.migrate(this)
	c.awaitOrders(5)
	for _, r := range []release{this, adopted, sixth, adopted} {
		c.roll(r)
		out, _ := c.jetmesh(this, c.bank, "subs", "show", "points", "--admin-url", "http://"+c.bank.adminAddresses[0])
		if retriesLong := strings.Contains(out, "23h"); retriesLong != (r == adopted) {
			t.Errorf("under %s, the subscriber has the wrong settings:\n%s", r.name, out)
		}
	}
	c.requireFlowsWent(sixth, this)
	c.requireFlowsWent(this, adopted)
	c.requireFlowsWent(adopted, sixth)
	c.requireFlowsWent(sixth, adopted)
	if c.number(c.bank, `select count(distinct given_by) from points where attempt > 1`) != 3 {
		t.Error("one of the builds finished no retry")
	}
	c.closeBooks(adopted)
}
