//go:build full && unix

package line_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/tier"
	"jetmesh/mesh"
)

// orderVariable makes the test binary one process of an ordered subscription.
const orderVariable = "JETMESH_TEST_ORDER"

// An orderProcess writes what its handlers do to a log that all processes append to, one line by
// one write, so that the lines stand in the order of what happened:
//
//	start <process> <run> <aggregate> <number>
//	ok    <process> <run> <aggregate> <number>
//	fail  <process> <run> <aggregate> <number>
type orderProcess struct {
	Name, URL, Log string
	Seed           int
	DiesAt         int // the number of an event that ends the process
}

func init() { tier.RegisterChildMain(maybeOrderMain) }

func maybeOrderMain() {
	text := os.Getenv(orderVariable)
	if text == "" {
		return
	}
	go func() { // the test's end of the pipe goes with the test, however it ends
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	var p orderProcess
	err := json.Unmarshal([]byte(text), &p)
	if err == nil {
		err = p.main()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func (p orderProcess) main() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	log, err := os.OpenFile(p.Log, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	nc, err := mesh.Connect(p.URL)
	if err != nil {
		return err
	}
	defer nc.Close()
	m, err := mesh.New(nc, mesh.Config{Instance: p.Name, Logger: zerolog.New(os.Stderr)})
	if err != nil {
		return err
	}
	sub := mesh.Handle(mesh.Route[int]{Consumer: "ledger", Type: mesh.AnyType}, func(ctx context.Context, d mesh.Delivery[int]) error {
		run := fmt.Sprintf("%s-%d", d.ID[:4], time.Now().UnixNano())
		say := func(what string) {
			fmt.Fprintf(log, "%s %s %s %s %d\n", what, p.Name, run, d.AggregateID, d.Data)
		}
		say("start")
		if d.Data == p.DiesAt {
			os.Exit(2)
		}
		dice := (d.Data*31 + int(d.AggregateID[len(d.AggregateID)-1])*17 + p.Seed) % 100
		pause := time.Duration(dice%7) * time.Millisecond
		if dice < 4 {
			pause = 400 * time.Millisecond
		}
		select {
		case <-ctx.Done():
			say("fail")
			return ctx.Err()
		case <-time.After(pause):
		}
		if dice%9 == 0 && d.Attempt <= 1+dice%3 {
			say("fail")
			return errors.New("not yet")
		}
		say("ok")
		return nil
	})
	sub.AckWait = 2 * time.Second
	sub.Concurrency = 8
	sub.MaxAttempts = 100
	sub.Backoff = mesh.Backoff{Base: 20 * time.Millisecond, Cap: 2 * time.Second}
	m.Handle(sub)
	return engine.Of(m).Run(ctx)
}

// start starts a process and returns it; it ends with the test.
func (p orderProcess) start(t *testing.T) *exec.Cmd {
	t.Helper()
	text, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), orderVariable+"="+string(text))
	cmd.Stderr = logtest.Tail(t)
	if _, err = cmd.StdinPipe(); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails only if it has ended
		_ = cmd.Wait()
	})
	return cmd
}

// checkOrder reads the log. Of each aggregate the first successes come in order, all of them; and no
// handler starts while another of the aggregate runs, except one whose process was killed, or
// was stopped while it ran: nothing can keep that one from going on. It may have been stopped
// between the last look at the clock and the handler's first line, which then comes later: one
// such line of each aggregate is excused.
func checkOrder(t *testing.T, log string, aggregates, each int) (starts int) {
	t.Helper()
	type run struct{ process, id, aggregate string }
	open := map[string]map[run]bool{}
	done, last := map[string]int{}, map[string]int{} // how many have succeeded, and which one last
	called := map[string]map[string]bool{}           // by process that was stopped: the aggregates whose late line came
	for i, line := range strings.Split(strings.TrimSpace(log), "\n") {
		var what, process, id, aggregate string
		var n int
		fields, _ := fmt.Sscan(line, &what, &process, &id, &aggregate, &n)
		if what == "kill" || what == "stop" {
			for _, runs := range open {
				for r := range runs {
					if r.process == process {
						delete(runs, r)
					}
				}
			}
			called[process] = map[string]bool{}
			continue
		}
		if fields != 5 {
			t.Fatalf("line %d of the log is %q", i+1, line)
		}
		r := run{process, id, aggregate}
		if open[aggregate] == nil {
			open[aggregate] = map[run]bool{}
		}
		switch what {
		case "start":
			starts++
			if late := called[process]; late != nil && !late[aggregate] {
				late[aggregate] = true
				continue
			}
			for other := range open[aggregate] {
				t.Errorf("line %d: event %d of %s starts in %s while %s runs one", i+1, n, aggregate, process, other.process)
			}
			if n > done[aggregate]+1 {
				t.Errorf("line %d: event %d of %s starts in %s before event %d has succeeded", i+1, n, aggregate, process, done[aggregate]+1)
			}
			open[aggregate][r] = true
		case "ok":
			last[aggregate] = n
			if n == done[aggregate]+1 {
				done[aggregate]++
			}
			fallthrough
		case "fail":
			delete(open[aggregate], r)
		}
	}
	for i := range aggregates {
		if a := fmt.Sprint("o-", i); done[a] != each || last[a] != each {
			t.Errorf("%d events of %s have succeeded, the last was %d; want %d", done[a], a, last[a], each)
		}
	}
	return starts
}
