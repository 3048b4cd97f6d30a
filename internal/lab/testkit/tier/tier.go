package tier

import (
	"flag"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const remedy = "move it to a file that begins with //go:build full"

// RequireFull fails a test of the quick tier. need names what makes the test slow, such as "a NATS cluster".
func RequireFull(tb testing.TB, need string) {
	tb.Helper()
	if !full {
		tb.Fatalf("a quick test may not use %s: %s", need, remedy)
	}
}

// maxWithServers is how many quick tests of one package may use Postgres or NATS. Each takes about half a second of CPU.
const maxWithServers = 50

// A budget counts the tests that have used a server.
type budget struct {
	mu    sync.Mutex
	tests map[string]bool // nil if there is no limit
}

var servers budget

// UseServer counts a test that uses Postgres or NATS, and fails it if its package has too many in the quick tier.
// Subtests count as their parent. Without [Start] there is no limit, so that users' tests are not affected.
func UseServer(tb testing.TB) {
	tb.Helper()
	if !servers.admit(tb.Name()) {
		tb.Fatalf("this package has more than %d quick tests with a server. If you have added one, %s", maxWithServers, remedy)
	}
}

func (b *budget) admit(test string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.tests == nil {
		return true
	}
	parent, _, _ := strings.Cut(test, "/")
	b.tests[parent] = true
	return len(b.tests) <= maxWithServers
}

// parallel is the default of -parallel. Go uses the number of cores. On two cores that leaves tests waiting for servers
// while a core is idle, and on many cores it exceeds the connections of Postgres.
const parallel = 6

// Start prepares a test binary of this repository. Call it before the tests run.
func Start() {
	if !full {
		servers.tests = map[string]bool{}
	}
	if !flag.Parsed() {
		// The command line is parsed later, and overrides this.
		_ = flag.Set("test.parallel", strconv.Itoa(parallel))
	}
}
