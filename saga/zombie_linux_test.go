//go:build full && linux

package saga_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/saga"
)

// A process that was stopped over its lease, while a relay ended its saga, changes nothing when it goes on.
func TestProcessThatWasStoppedOverItsLeaseChangesNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	r := w.relay()
	for _, point := range []string{"appended", "called", "begin", "settle"} {
		o := w.order(map[bool]string{true: "rule"}[point == "settle"], ok, ok)
		s := spec(o)
		s.Point = point
		s.At = 1
		s.Stop = true
		cmd, out := w.childProcess(s)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the process to stop", func() bool { return stopped(cmd.Process.Pid) })
		w.toTheEnd(r)
		outcome := query[string](w, `select outcome from mesh.saga where name = $1`, o.ID)
		header := query[string](w, `select row(h)::text from mesh.saga h where name = $1`, o.ID)
		if outcome != saga.OutcomeCompensated {
			t.Errorf("stopped at %s: the relay left it %s, want compensated", point, outcome)
		}
		if err := cmd.Process.Signal(syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Fatal(err)
		}
		checked("epoch-fence")
		if after := query[string](w, `select row(h)::text from mesh.saga h where name = $1`, o.ID); after != header {
			t.Errorf("invariant epoch-fence: stopped at %s: the header went from %s to %s", point, header, after)
		}
		var c child
		c.parse(out)
		if c.told == toldOK {
			t.Errorf("stopped at %s: its caller was told that it committed", point)
		}
		w.check(o, c.told)
	}
}

// stopped reports whether a process was stopped by a signal.
func stopped(pid int) bool {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	_, rest, _ := strings.Cut(string(data), ") ")
	return strings.HasPrefix(rest, "T")
}
