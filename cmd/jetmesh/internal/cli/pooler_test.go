//go:build full

package cli

import (
	"testing"

	"jetmesh/internal/lab/testkit/pgtest"
)

//test:slow
func TestCommandsWorkThroughAPoolerWithAPlainURL(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	url := pgtest.Bouncer(t, in.Pool.Config().ConnString(), 1)
	for range 2 { // the second run would find the first one's prepared statements
		in.expect(0, "OLDEST PROGRAM", "migrate", "up", "--schema", "other", "--database-url", url)
		in.expect(0, "", "erase", "order", "1", "--dry-run", "--database-url", url)
	}
}
