//go:build full

package command_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/tier"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// childSpec says what this test binary does as a process of its own, which may be killed.
type childSpec struct {
	URL     string
	Journal string          // file of what handlers did
	Point   string          // fault point at which the process kills itself
	Hit     int             // the how manieth time it comes there
	Lease   time.Duration   // default: longer than a test, see endLease
	Tame    bool            // handlers that would kill the process do not
	Enqueue command.Command // to be enqueued, before anything else
	Replay  string          // command to be replayed
	Bridge  bool            // runs the bridge instead of an executor
}

const childVariable = "JETMESH_TEST_EXECUTOR"

func init() { tier.RegisterChildMain(maybeExecutorMain) }

func maybeExecutorMain() {
	text := os.Getenv(childVariable)
	if text == "" {
		return
	}
	var spec childSpec
	if err := json.Unmarshal([]byte(text), &spec); err != nil {
		panic(err)
	}
	if err := spec.main(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func killSelf() {
	p, _ := os.FindProcess(os.Getpid())
	p.Kill()
	select {}
}

func (s *childSpec) main() error {
	var hits atomic.Int64
	command.SetFaultPoint(func(name string) {
		if name == s.Point && hits.Add(1) == int64(s.Hit) {
			killSelf()
		}
	})
	nc, err := mesh.Connect(s.URL)
	if err != nil {
		return err
	}
	defer nc.Close()
	log := zerolog.New(os.Stderr)
	m, err := mesh.New(nc, mesh.Config{Logger: log})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // the end of the test ends it
		io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	c := command.Commands{Mesh: m}
	if s.Enqueue.Consumer != "" {
		if _, err := c.Enqueue(ctx, s.Enqueue); err != nil {
			return err
		}
	}
	if s.Replay != "" {
		if _, _, err := c.Replay(ctx, s.Replay, command.Action{}); err != nil {
			return err
		}
	}
	fmt.Println("ready")
	if s.Bridge {
		sub := command.Bridge(c)
		sub.AckWait = time.Second
		m.Handle(sub)
		return engine.Of(m).Run(ctx)
	}
	cfg := quick()
	cfg.Logger = log
	cfg.ClaimTimeout = s.Lease
	cfg.AckWait = time.Second
	x := command.NewExecutor(m, cfg)
	x.Handle(command.On("payment", "payment.refund", s.handle))
	return x.Run(ctx)
}

// does is the payload of commands that say what their handler is to do.
type does struct {
	Do string `json:"do"`
}

func doing(what string) command.Command {
	c := refund()
	c.Payload = fmt.Appendf(nil, `{"do": %q}`, what)
	return c
}

func (s *childSpec) handle(ctx context.Context, d command.Delivery[does]) error {
	s.note("start", d.ID)
	switch {
	case d.Data.Do == "kill" && !s.Tame:
		killSelf()
	case d.Data.Do == "fail once" && d.RetryCount == 0:
		return errors.New("not yet")
	case d.Data.Do == "slow":
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	case d.Data.Do == "wait":
		<-ctx.Done()
		s.note("fenced", d.ID)
		return errors.New("late")
	}
	s.note("applied", d.ID)
	return nil
}

func (s *childSpec) note(what, id string) {
	f, err := os.OpenFile(s.Journal, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		fmt.Fprintf(f, "%s %s\n", what, id) // one write
		f.Close()
	}
}

// A child is such a process.
type child struct {
	e    *env
	spec childSpec
	cmd  *exec.Cmd
	done chan struct{}

	mu  sync.Mutex
	log strings.Builder
}

func (e *env) child(spec childSpec) *child {
	e.t.Helper()
	spec.URL = e.url
	if spec.Journal == "" {
		spec.Journal = e.t.TempDir() + "/journal"
	}
	c := &child{e: e, spec: spec}
	c.start()
	return c
}

func (c *child) start() {
	c.e.t.Helper()
	exe, err := os.Executable()
	if err != nil {
		c.e.t.Fatal(err)
	}
	text, err := json.Marshal(c.spec)
	if err != nil {
		c.e.t.Fatal(err)
	}
	c.cmd = exec.Command(exe)
	c.cmd.Env = append(os.Environ(), childVariable+"="+string(text))
	stdin, err := c.cmd.StdinPipe()
	if err != nil {
		c.e.t.Fatal(err)
	}
	stderr, err := c.cmd.StderrPipe()
	if err != nil {
		c.e.t.Fatal(err)
	}
	if err := c.cmd.Start(); err != nil {
		c.e.t.Fatal(err)
	}
	cmd, done := c.cmd, make(chan struct{})
	c.done = done
	go func() {
		defer close(done)
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			c.mu.Lock()
			c.log.WriteString(lines.Text() + "\n")
			c.mu.Unlock()
		}
		cmd.Wait()
	}()
	c.e.t.Cleanup(func() { cmd.Process.Kill(); stdin.Close(); <-done })
}

// kill ends the process, and waits until it is gone.
func (c *child) kill() {
	c.cmd.Process.Kill()
	<-c.done
}

// awaitKilled waits until the process has killed itself.
func (c *child) awaitKilled() {
	c.e.t.Helper()
	select {
	case <-c.done:
	case <-time.After(time.Minute):
		c.e.t.Fatalf("waited in vain for the process to end: %s", c.logged())
	}
	if c.cmd.ProcessState.ExitCode() != -1 {
		c.e.t.Fatalf("the process ended otherwise: %v: %s", c.cmd.ProcessState, c.logged())
	}
}

func (c *child) logged() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.String()
}

// noted counts what handlers did.
func (c *child) noted(what, id string) int { return noted(c.spec.Journal, what, id) }

func noted(journal, what, id string) int {
	data, _ := os.ReadFile(journal)
	return strings.Count(string(data), what+" "+id+"\n")
}

// A process that is killed between two steps loses nothing, and what it had claimed counts one failed attempt, unless the outcome
// was stored.
func TestKillBetweenTheStepsOfACommand(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name, do, point string
		hit             int
		starts, retries int
	}{
		{"claim, handler", "ok", "claimed", 1, 1, 1},
		{"handler, document", "ok", "handled", 1, 2, 1},
		{"document, answer", "ok", "settled", 1, 1, 0},
		{"document of a failure, answer", "fail once", "settled", 1, 2, 1},
		{"handler after a failure, document", "fail once", "handled", 2, 3, 2},
	}
	type step struct {
		*env
		*child
		id string
	}
	steps := make([]step, len(cases))
	for i, c := range cases { // they wait for hints, most of the time: all at once
		e := start(t)
		steps[i] = step{env: e, id: e.enqueue(doing(c.do)).ID}
		steps[i].child = e.child(childSpec{Point: c.point, Hit: c.hit})
	}
	for i := range steps {
		p := steps[i].child
		p.awaitKilled()
		steps[i].endLease(steps[i].id)
		p.spec.Point = ""
		p.start()
	}
	for i, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			e, p := steps[i].env, steps[i].child
			e.t = t
			cmd := e.awaitStatus(steps[i].id, command.StatusSucceeded)
			if cmd.RetryCount != c.retries || len(cmd.Attempts) != c.retries+1 || cmd.Lost != 0 {
				t.Errorf("got %+v, want %d failures, one more attempt and no lost claim", cmd, c.retries)
			}
			if n := p.noted("start", cmd.ID); n != c.starts {
				t.Errorf("%d runs, want %d", n, c.starts)
			}
			if lost := cmd.Attempts[c.retries-min(c.retries, 1)]; c.point != "settled" && (lost.ErrorCode != command.CodeClaimExpired || lost.Instance == "") {
				t.Errorf("the lost attempt is %+v, want code claim_expired and an instance", lost)
			}
		})
	}
}

// A crash between document and hint is mended by the sweep.
func TestCommandWhoseHintWasNeverSentIsExecuted(t *testing.T) {
	t.Parallel()
	e := start(t)
	c := doing("ok")
	c.IdempotencyKey = "never-hinted"
	id := command.CommandID(c.IdempotencyKey)
	p := e.child(childSpec{Enqueue: c, Point: "stored", Hit: 1})
	p.awaitKilled()
	failed := e.enqueue(doing("ok"))
	if _, _, err := e.Fail(t.Context(), failed.ID, command.Action{}); err != nil {
		t.Fatal(err)
	}
	e.purgeHints()
	p = e.child(childSpec{Replay: failed.ID, Point: "decided", Hit: 1})
	p.awaitKilled()
	if n := e.hints(); n != 0 {
		t.Fatalf("%d hints were sent", n)
	}
	if got := e.get(id); got.Status != command.StatusPending {
		t.Fatalf("got %+v, want a pending command", got)
	}
	x := e.child(childSpec{})
	e.awaitStatus(id, command.StatusSucceeded)
	if got := e.awaitStatus(failed.ID, command.StatusSucceeded); got.RetryCount != 1 {
		t.Errorf("after the replay: got %+v, want one failure", got)
	}
	if x.noted("applied", id) != 1 || x.noted("applied", failed.ID) != 1 {
		t.Error("they were not executed once")
	}
}

// A command that kills each process that executes it ends as failed, for an operator to decide, and its budget is not exceeded.
func TestHandlerThatAlwaysKillsItsProcessEnds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		budget, lives int
		code          string
	}{{0, 5, mesh.CodeCrashLoop}, {2, 2, command.CodeClaimExpired}} {
		t.Run(c.code, func(t *testing.T) {
			t.Parallel()
			e := start(t)
			killer := doing("kill")
			killer.MaxRetries = c.budget
			id := e.enqueue(killer).ID
			p := e.child(childSpec{})
			for range c.lives {
				p.awaitKilled()
				e.endLease(id)
				p.start()
			}
			beside := e.enqueue(doing("ok"))
			got := e.awaitStatus(id, command.StatusFailed)
			if got.ErrorCode != c.code || !got.Exhausted || got.RetryCount != c.lives || len(got.Attempts) != c.lives || !got.NextRetryAt.IsZero() || got.LockedBy != "" {
				t.Errorf("got %+v, want an exhausted, unlocked command with code %s after %d attempts", got, c.code, c.lives)
			}
			e.awaitStatus(beside.ID, command.StatusSucceeded)
			if n := p.noted("start", id); n != c.lives {
				t.Errorf("%d runs, want %d", n, c.lives)
			}
			// An operator may try once more.
			p.kill()
			p.spec.Tame = true
			p.start()
			if _, _, err := e.Replay(t.Context(), id, command.Action{}); err != nil {
				t.Fatal(err)
			}
			if got := e.awaitStatus(id, command.StatusSucceeded); got.RetryCount != c.lives {
				t.Errorf("after the replay: got %+v, want %d failures", got, c.lives)
			}
		})
	}
}

// endLease ends the lease of a process that was killed. A short one would also end while its process stands still, and count an attempt.
func (e *env) endLease(id string) {
	e.t.Helper()
	if err := e.EndLease(e.t.Context(), id); err != nil {
		e.t.Fatal(err)
	}
}

// purgeHints waits until hints that are on their way have come, and removes them.
func (e *env) purgeHints() {
	e.t.Helper()
	s, err := e.m.JetStream().Stream(e.t.Context(), e.m.Names.CommandsStream())
	if err != nil {
		e.t.Fatal(err)
	}
	if err := s.Purge(e.t.Context()); err != nil {
		e.t.Fatal(err)
	}
}

func (e *env) hints() uint64 {
	e.t.Helper()
	s, err := e.m.JetStream().Stream(e.t.Context(), e.m.Names.CommandsStream())
	if err != nil {
		e.t.Fatal(err)
	}
	return s.CachedInfo().State.Msgs
}
