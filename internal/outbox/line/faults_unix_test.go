//go:build full && unix

package line_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Three processes have handlers that fail. One is killed, one is frozen until another has taken its events, one is frozen
// for a moment, and the server is killed. See [checkOrder].
func TestOrderSurvivesKillsStopsAndRestarts(t *testing.T) {
	t.Parallel()
	checkOrderUnderFaults(t, []string{"kill", "stop", "server", "pause"})
}

func checkOrderUnderFaults(t *testing.T, faults []string) {
	const aggregates, burst = 12, 15
	seed := rand.Uint64()
	dice := rand.New(rand.NewPCG(seed, 0))
	dice.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	t.Logf("seed %d: %v", seed, faults)
	base, server := fixture.OnChild(t)
	e := envOf(t, base)
	log := e.newLog()
	var processes []*exec.Cmd
	launch := func() {
		processes = append(processes, orderProcess{Name: fmt.Sprint("p", len(processes)), URL: server.URL(), Log: log.Name(), Seed: int(seed % 1000)}.start(t))
	}
	writeBurst := func() {
		for a := range aggregates {
			e.write(fmt.Sprint("o-", a), burst)
		}
	}
	for range 3 {
		launch()
	}
	e.relay()

	for _, fault := range faults {
		before := log.count("start")
		writeBurst()
		meshtest.Await(t, "handlers to run", func() bool { return log.count("start") > before+20+dice.IntN(30) })
		victim := len(processes) - 3
		process := processes[victim].Process
		switch fault {
		case "kill":
			e.must(process.Kill())
			_ = processes[victim].Wait()
			fmt.Fprintf(log, "kill p%d\n", victim)
			launch()
		case "stop", "pause":
			e.must(process.Signal(syscall.SIGSTOP))
			awaitStopped(t, process)
			fmt.Fprintf(log, "stop p%d\n", victim)
			if fault == "stop" {
				e.awaitRows(unsettled, 0)
			}
			e.must(process.Signal(syscall.SIGCONT))
		case "away":
			e.must(server.Pause())
			time.Sleep(10 * time.Second)
			e.must(syscall.Kill(server.Pid(), syscall.SIGCONT))
		case "server":
			server.Kill()
			e.must(server.Restart(t.Context()))
		}
	}
	writeBurst()
	e.awaitRows(unsettled, 0)
	each := burst * (len(faults) + 1)
	t.Logf("%d runs of %d events", checkOrder(t, log.text(), aggregates, each), aggregates*each)
}

func TestEventThatKillsItsProcessIsFoundInARun(t *testing.T) {
	t.Parallel()
	base, server := fixture.OnChild(t)
	e := envOf(t, base)
	log := e.newLog()
	ids := e.write("o-0", 6)
	e.relay()
	for n := 0; len(e.rows(exhausted)) == 0; n++ {
		if n == 12 {
			t.Fatalf("%d processes have died, and no event is exhausted:\n%s", n, log.text())
		}
		p := orderProcess{Name: fmt.Sprint("p", n), URL: server.URL(), Log: log.Name(), Seed: 10, DiesAt: 3}.start(t)
		meshtest.Await(t, "a crash or a dead letter", func() bool {
			pid, _ := syscall.Wait4(p.Process.Pid, nil, syscall.WNOHANG, nil)
			return pid > 0 || len(e.rows(exhausted)) > 0
		})
	}
	e.awaitRows(held, 3)
	if row, _ := e.Row(ids[2]); row.ErrorCode != mesh.CodeCrashLoop || e.Count(outbox.StatusDispatched) != 2 {
		t.Errorf("the third event is %s with the code %q, want it exhausted as a crash after two successes", row.Status, row.ErrorCode)
	}
}

// A sharedLog is the file that all processes append to.
type sharedLog struct {
	*os.File
	e *env
}

func (e *env) newLog() sharedLog {
	f, err := os.OpenFile(filepath.Join(e.t.TempDir(), "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	e.must(err)
	e.t.Cleanup(func() { f.Close() })
	return sharedLog{f, e}
}

func (l sharedLog) text() string {
	text, err := os.ReadFile(l.Name())
	l.e.must(err)
	return string(text)
}

func (l sharedLog) count(what string) int { return strings.Count("\n"+l.text(), "\n"+what) }

// awaitStopped waits until a child's threads have all stopped. They run on until one of them takes the signal.
func awaitStopped(t *testing.T, p *os.Process) {
	t.Helper()
	meshtest.Await(t, "the process to stop", func() bool {
		pid, _ := syscall.Wait4(p.Pid, nil, syscall.WUNTRACED|syscall.WNOHANG, nil)
		return pid == p.Pid
	})
}
