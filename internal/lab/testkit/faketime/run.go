package faketime

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/internal/devserver/child"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tier"
)

// These variables tell the child process what to do.
const (
	testVariable     = "JETMESH_FAKETIME_TEST"
	templateVariable = "JETMESH_FAKETIME_TEMPLATE"
)

var started, active atomic.Bool

// Run runs test on fake time, which starts at the real time. template fills the databases of [Pool], as in
// [pgtest.URL]; nil means that the test needs no Postgres.
//
// NATS keeps timers in global pools, which a bubble cannot share. So Run starts the test binary again for t alone, and
// reports that process's result, output and coverage. The code around Run therefore runs in both processes. Call Run
// once in a test or subtest, after t.Parallel. test cannot have subtests.
func Run(t *testing.T, template func(ctx context.Context, url string) error, test func(t *testing.T)) {
	t.Helper()
	if os.Getenv(testVariable) != t.Name() {
		runChild(t, template)
		return
	}
	if started.Swap(true) {
		t.Fatal("faketime: Run was called twice in one test; give each call a subtest")
	}
	start := time.Now().Truncate(time.Second).Add(time.Second)
	var dog watchdog
	defer dog.watch(t.Name())()
	active.Store(true)
	defer active.Store(false)
	skipped := false
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(start))
		t.Cleanup(dog.beat())
		t.Cleanup(func() {
			skipped = t.Skipped()
			dropDatabases()
			time.Sleep(time.Minute) // goroutines that end after a timer would count as leaked
		})
		test(t)
	})
	if skipped {
		t.SkipNow()
	}
}

// Active reports whether the caller runs on fake time.
func Active() bool { return active.Load() }

func mustBeActive(tb testing.TB) {
	tb.Helper()
	if !Active() {
		tb.Fatal("faketime: the test is on real time; wrap it in faketime.Run")
	}
}

func runChild(t *testing.T, template func(context.Context, string) error) {
	t.Helper()
	tier.RequireFull(t, "fake time")
	self, err := os.Executable()
	if err != nil {
		t.Fatalf("faketime: %v", err)
	}
	cmd := exec.Command(self, childArguments(t)...)
	cmd.Env = append(os.Environ(), testVariable+"="+t.Name(), "GORACE=atexit_sleep_ms=0 "+os.Getenv("GORACE"),
		"TMPDIR="+t.TempDir()) // a child that crashes leaves its files behind
	if template != nil {
		pgtest.NeedVersion(t, oldestPostgres, "fake time")
		cmd.Env = append(cmd.Env, templateVariable+"="+pgtest.Template(t, install, template))
	}
	cmd.SysProcAttr = child.Attributes(syscall.SIGKILL)
	runtime.LockOSThread() // the child is killed when the thread that started it ends
	defer runtime.UnlockOSThread()
	output, err := cmd.CombinedOutput()

	if own := strings.Trim(framing.ReplaceAllString(string(output), ""), "\n"); own != "" {
		_, _ = t.Output().Write([]byte(own + "\n"))
	}
	ended := func(verdict string) bool { return strings.Contains(string(output), "--- "+verdict+": "+t.Name()+" (") }
	switch {
	case err != nil:
		t.Fatalf("faketime: the test's process failed: %v", err)
	case ended("SKIP"):
		t.SkipNow()
	case !ended("PASS"):
		t.Fatal("faketime: the child process did not run the test; its name must be the same in every run")
	}
}

// framing matches what package testing prints around a test's output. Tools would take it for the parent's.
var framing = regexp.MustCompile(`(?m)^(=== [A-Z]+ .*| *--- (PASS|FAIL|SKIP): .*|PASS|FAIL|coverage: .*)\n`)

func childArguments(t *testing.T) []string {
	levels := strings.Split(t.Name(), "/")
	for i, name := range levels {
		levels[i] = "^" + regexp.QuoteMeta(name) + "$"
	}
	args := []string{"-test.v", "-test.run=" + strings.Join(levels, "/")}
	if deadline, ok := t.Deadline(); ok {
		// The child times out first, because only its stacks tell what the test was doing.
		args = append(args, "-test.timeout="+max(time.Until(deadline)*19/20, time.Millisecond).String())
	}
	flag.Visit(func(f *flag.Flag) {
		// The parent's coverage includes all counters that it finds in gocoverdir.
		if name, builtIn := strings.CutPrefix(f.Name, "test."); !builtIn || name == "gocoverdir" || name == "short" || name == "fullpath" {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	return args
}
