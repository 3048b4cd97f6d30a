//go:build full && soak && unix

package drill

import (
	"testing"

	"jetmesh/internal/lab/testkit/natscluster"
)

// The other way back for each database, on a cluster. The ledger's loss is so short that the mark alone seldom proves it.
func TestSoakShopWithstandsOtherRewinds(t *testing.T) {
	t.Parallel()
	testRewinds(t, natscluster.Size, Fault{Target: shopDB, Hard: true}, Fault{Target: ledgerDB})
}
