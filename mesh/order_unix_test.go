//go:build full && unix

package mesh_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// Two processes, handlers that fail, and at random moments: the active process is killed, or stopped
// until another one is active and then goes on, or stopped for a moment; the server is killed. See
// [checkOrder].
func TestOrderSurvivesKillsStopsAndRestarts(t *testing.T) {
	t.Parallel()
	checkOrderUnderFaults(t, []string{"kill", "stop", "server", "pause"})
}

func checkOrderUnderFaults(t *testing.T, faults []string) {
	const aggregates, each = 12, 150
	seed := rand.Uint64()
	dice := rand.New(rand.NewPCG(seed, 0))
	t.Logf("seed %d", seed)
	dice.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	e, server := onChild(t)
	log := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(log, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	say := func(format string, args ...any) {
		f, err := os.OpenFile(log, os.O_WRONLY|os.O_APPEND, 0)
		if err == nil {
			_, err = fmt.Fprintf(f, format+"\n", args...)
			f.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	count := func(what string) int {
		text, err := os.ReadFile(log)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count("\n"+string(text), "\n"+what)
	}
	processes := map[string]*exec.Cmd{}
	launched := 0
	launch := func() {
		name := fmt.Sprint("p", launched)
		launched++
		processes[name] = orderProcess{Name: name, URL: e.url(), Log: log, Seed: int(seed % 1000)}.start(t)
	}
	active := func() string {
		name := ""
		await(t, "an active process", func() bool {
			name = e.leaseholder("orders")
			return processes[name] != nil
		})
		return name
	}
	launch()
	launch()
	await(t, "the durable", func() bool { return e.durable("orders") != nil })

	// The writer goes on while faults happen, with pauses that spread its events over them.
	published := make(chan error, 1)
	var stored atomic.Int64
	go func() {
		published <- func() error {
			for n := range each {
				for a := range aggregates {
					ev := e.eventOf(fmt.Sprint("o-", a))
					ev.Payload, _ = json.Marshal(numbered{n})
					deadline := time.Now().Add(patience)
					for {
						_, err := e.js.PublishMsg(t.Context(), ev.Message(e.EventSubject(ev.Consumer, ev.Type), ev.MsgID()))
						if err == nil {
							stored.Add(1)
							break
						}
						if time.Now().After(deadline) {
							return err
						}
						time.Sleep(soon)
					}
				}
				if n%15 == 14 { // bursts, so that followers wait when a fault happens
					time.Sleep(time.Duration(len(faults)) * 450 * time.Millisecond)
				}
			}
			return nil
		}()
	}()

	for _, fault := range faults {
		name := active()
		process := processes[name].Process
		before := count("start")
		await(t, "handlers to run before the next fault", func() bool { return count("start") > before+20+dice.IntN(30) || count("ok") >= aggregates*each })
		t.Logf("%s %s after %d starts", fault, name, count("start"))
		switch fault {
		case "kill":
			if err := process.Kill(); err != nil {
				t.Fatal(err)
			}
			_ = processes[name].Wait()
			say("kill %s", name)
			delete(processes, name)
			launch()
		case "stop", "pause":
			if err := process.Signal(syscall.SIGSTOP); err != nil {
				t.Fatal(err)
			}
			awaitStopped(t, process)
			say("stop %s", name)
			if fault == "stop" {
				await(t, "another process to be active", func() bool { return e.leaseholder("orders") != name })
				before := count("start")
				// Sometimes it comes back while the other one is still taking over.
				await(t, "the other process to work", func() bool { return dice.IntN(100) == 0 || count("start") > before })
			}
			if err := process.Signal(syscall.SIGCONT); err != nil {
				t.Fatal(err)
			}
		case "away": // for longer than a lease: nobody may start anything, or renew
			stopServer(t, server, syscall.SIGSTOP)
			time.Sleep(10 * time.Second)
			stopServer(t, server, syscall.SIGCONT)
		case "server":
			server.Kill()
			if err := server.Restart(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	for last := int64(-1); len(published) == 0; { // as long as there is progress
		before := last
		await(t, "another event to be published", func() bool { last = stored.Load(); return last > before || len(published) > 0 })
	}
	if err := <-published; err != nil {
		t.Fatal(err)
	}
	for done := false; !done; {
		before := count("ok")
		await(t, "another event to be handled, or all", func() bool {
			c := e.durable("orders")
			done = c != nil && c.NumPending == 0 && c.NumAckPending == 0
			return done || count("ok") > before
		})
	}
	text, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	starts := checkOrder(t, string(text), aggregates, each)
	if t.Failed() {
		keep := filepath.Join(os.TempDir(), fmt.Sprintf("jetmesh-order-%d.log", seed))
		_ = os.WriteFile(keep, text, 0o600)
		t.Logf("the log is in %s", keep)
	}
	t.Logf("%d runs of %d events", starts, aggregates*each)
}

// awaitStopped waits until a child's threads have all stopped. They run on until one of them takes the signal.
func awaitStopped(t *testing.T, p *os.Process) {
	t.Helper()
	await(t, "the process to stop", func() bool {
		pid, _ := syscall.Wait4(p.Pid, nil, syscall.WUNTRACED|syscall.WNOHANG, nil)
		return pid == p.Pid
	})
}

func stopServer(t *testing.T, server any, sig syscall.Signal) {
	t.Helper()
	p, err := os.FindProcess(server.(interface{ Pid() int }).Pid())
	if err == nil {
		err = p.Signal(sig)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// leaseholder is the instance that is the active one of an ordered subscription.
func (e *env) leaseholder(subscription string) string {
	s, err := e.js.Stream(e.t.Context(), "KV_"+e.FailuresBucket())
	if err != nil {
		return ""
	}
	msg, err := s.GetLastMsgForSubject(e.t.Context(), e.recordSubject(subscription, "order")+".lease")
	if err != nil {
		return ""
	}
	var doc struct{ Instance string }
	if err := json.Unmarshal(msg.Data, &doc); err != nil {
		e.t.Fatal(err)
	}
	return doc.Instance
}
