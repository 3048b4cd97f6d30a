//go:build full && soak && unix

package drill

import "testing"

// The other way back for each database. The ledger's loss is so short that the mark alone seldom proves it.
func TestSoakShopWithstandsOtherRewinds(t *testing.T) {
	t.Parallel()
	testRewinds(t, Fault{Target: shopDB, Hard: true}, Fault{Target: ledgerDB})
}
