//go:build full

package faketime

import (
	"flag"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/natstest"
)

var scenario = flag.String("scenario", "", "the way in which TestResultReachesTheParent ends in a process of its own")

func TestResultReachesTheParent(t *testing.T) {
	t.Parallel()
	const passes, fails, skips = "--- PASS", "--- FAIL", "--- SKIP"
	once := func(test func(*testing.T)) func(*testing.T) { return func(t *testing.T) { Run(t, nil, test) } }
	cases := map[string]struct {
		test func(*testing.T)
		want []string
	}{
		"log":   {once(func(t *testing.T) { t.Log("a remark") }), []string{passes, "a remark"}},
		"error": {once(func(t *testing.T) { t.Error("a mistake") }), []string{fails, "run_test.go:", "a mistake"}},
		"skip":  {once(func(t *testing.T) { t.Skip("a reason") }), []string{skips, "a reason"}},
		"panic": {once(func(*testing.T) { panic("a crash") }), []string{fails, "panic: a crash", "run_test.go:"}},
		"leak":  {once(func(*testing.T) { go func() { <-make(chan int) }() }), []string{fails, "blocked goroutines remain"}},
		"pool":  {once(func(t *testing.T) { Pool(t) }), []string{fails, "pass a template to Run"}},
		"real":  {func(t *testing.T) { Pool(t) }, []string{fails, "wrap it in faketime.Run"}},
		"twice": {func(t *testing.T) {
			Run(t, nil, func(*testing.T) {})
			Run(t, nil, func(*testing.T) {})
		}, []string{fails, "called twice"}},
		"name": {func(t *testing.T) {
			t.Run(time.Now().String(), once(func(*testing.T) {}))
		}, []string{fails, "did not run the test"}},
		"mutex": {func(t *testing.T) {
			patience = 2
			Run(t, nil, sleepWithAMutex)
		}, []string{fails, "has stood still", "sync.Mutex.Lock", "sleepWithAMutex"}},
	}
	if *scenario != "" {
		cases[*scenario].test(t)
		return
	}
	test := t.Name()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			output, err := exec.Command(os.Args[0], "-test.v", "-test.run=^"+test+"$", "-scenario="+name).CombinedOutput()
			missing := slices.ContainsFunc(c.want, func(s string) bool { return !strings.Contains(string(output), s) })
			if missing || (err != nil) != (c.want[0] == fails) {
				t.Errorf("want %q, got %v with\n%s", c.want, err, output)
			}
		})
	}
}

func sleepWithAMutex(*testing.T) {
	var mu sync.Mutex
	mu.Lock()
	time.AfterFunc(time.Second, mu.Unlock)
	mu.Lock()
}

func TestBubblesStandBesideAServerOnRealTime(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"real time", "a (b)", "a (b)", "a/b+"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "real time" {
				if _, nc := natstest.Start(t); nc.Flush() != nil || Active() {
					t.Error("the server does not answer on real time")
				}
				return
			}
			before := time.Now()
			Run(t, nil, func(t *testing.T) {
				if err := NATS(t, natsd.Config{}).Conn().Flush(); err != nil {
					t.Error(err)
				}
				if time.Now().Before(before.Round(0)) {
					t.Errorf("fake time starts at %s, before the real time", time.Now())
				}
			})
		})
	}
}
