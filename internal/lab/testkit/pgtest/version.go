package pgtest

import "testing"

// NeedVersion skips the test if the major version of the tests' Postgres is below oldest. what names the missing
// feature.
func NeedVersion(tb testing.TB, oldest int, what string) {
	tb.Helper()
	mustBeRunning(tb)
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if err := shared.open(); err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	shared.admin.needVersion(tb, oldest, what)
}

// NeedVersionAt is [NeedVersion] for the server at url, such as a test's own [Server].
func NeedVersionAt(tb testing.TB, url string, oldest int, what string) {
	tb.Helper()
	a, err := newAdmin(url)
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	defer a.close()
	a.needVersion(tb, oldest, what)
}

func (a *admin) needVersion(tb testing.TB, oldest int, what string) {
	tb.Helper()
	if a.major < oldest {
		tb.Skipf("needs Postgres %d for %s; the server is version %d", oldest, what, a.major)
	}
}
