package natstest

import (
	"go/version"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

// NeedVersion skips the test if the linked nats-server is older than oldest, such as "2.14.0". what names the missing
// feature.
func NeedVersion(tb testing.TB, oldest, what string) {
	tb.Helper()
	if version.Compare("go"+server.VERSION, "go"+oldest) < 0 { // both projects number their versions alike
		tb.Skipf("needs NATS %s for %s; the server is version %s", oldest, what, server.VERSION)
	}
}
