//go:build soak

package changes

import (
	"path/filepath"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
)

// Two services go from an old release to this one, which meets their open flows and retrying events. At last the bank
// is restored from a dump that the old release has made.
func TestSoakUpgradeAndRestoreOnACluster(t *testing.T) {
	this := buildThis(t, "shop")
	for _, name := range []string{"0.5", "0.6", "0.7", "0.8"} {
		t.Run(name, func(t *testing.T) { upgradeAndRestore(t, buildEarlier(t, name, "shop"), this) })
	}
}

func upgradeAndRestore(t *testing.T, earlier, this release) {
	c := newCompany(t, earlier)
	c.roll(earlier)
	dump := filepath.Join(t.TempDir(), "dump")
	c.postgresTool("pg_dump", "-Fc", "-f", dump, c.bank.url())
	c.awaitOrders(5)
	for _, s := range c.sites() {
		c.stopSite(s)
	}
	for _, s := range c.sites() {
		c.mustRun(this, s, "setup")
	}
	c.roll(this)
	c.requireFlowsWent(earlier, this)
	if c.number(c.bank, `select count(*) from points where attempt > 1 and given_by = 'this'`) == 0 {
		t.Error("no retry was finished")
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
