//go:build full

package saga_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/tier"
	"jetmesh/saga"
)

const childVariable = "JETMESH_TEST_SAGA"

// childSpec says what this test binary does as a process of its own, which kills itself at a fault point.
type childSpec struct {
	URL, Participant string
	ID, Fail         string
	Modes            []string
	Relay            bool   // one RunOnce instead of an execution
	At               int    // the how manieth fault point; 0: none
	Point            string // only points of this name count; "": all
	Stop             bool   // stops itself there instead
}

func init() { tier.RegisterChildMain(maybeChildMain) }

func maybeChildMain() {
	text := os.Getenv(childVariable)
	if text == "" {
		return
	}
	var s childSpec
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		panic(err)
	}
	if err := s.main(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func (s *childSpec) main() error {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, s.URL)
	if err != nil {
		return err
	}
	var points atomic.Int64
	saga.SetFaultPoint(func(name string) {
		if s.Point != "" && name != s.Point || points.Add(1) != int64(s.At) {
			return
		}
		p, _ := os.FindProcess(os.Getpid())
		if s.Stop {
			stopSelf(p)
			return
		}
		p.Kill()
		select {}
	})
	if s.Relay {
		r, err := saga.NewRelay(saga.RelayConfig{Pool: pool, Registry: registry(s.Participant), Concurrency: 1})
		if err != nil {
			return err
		}
		_, err = r.RunOnce(ctx)
		fmt.Printf("points=%d\n", points.Load())
		return err
	}
	x, err := saga.New(configure(pool, s.Participant, true))
	if err != nil {
		return err
	}
	o := &order{ID: s.ID, Modes: s.Modes, Fail: s.Fail}
	work := o.command()
	work.ID = o.ID
	work.Request = "ada"
	work.Result = &o.answers
	fmt.Printf("told=%s ", told(saga.Execute(ctx, x, work)))
	fmt.Printf("points=%d\n", points.Load())
	return nil
}

// child is such a process that has ended.
type child struct {
	told   string
	points int
	killed bool
}

func (w *world) childProcess(s childSpec) (*exec.Cmd, *bytes.Buffer) {
	w.t.Helper()
	s.URL = w.url
	s.Participant = w.server.URL
	text, err := json.Marshal(s)
	if err != nil {
		w.t.Fatal(err)
	}
	exe, err := os.Executable()
	if err != nil {
		w.t.Fatal(err)
	}
	cmd := exec.Command(exe)
	out := new(bytes.Buffer)
	cmd.Env = append(os.Environ(), childVariable+"="+string(text))
	cmd.Stdout = out
	cmd.Stderr = logtest.Tail(w.t)
	return cmd, out
}

func (w *world) child(s childSpec) (c child) {
	w.t.Helper()
	cmd, out := w.childProcess(s)
	err := cmd.Run()
	c.parse(out)
	if err != nil {
		c.killed = cmd.ProcessState.ExitCode() == -1
		if !c.killed {
			w.t.Fatalf("the process ended otherwise: %v", err)
		}
	}
	return c
}

func (c *child) parse(out *bytes.Buffer) {
	for _, field := range strings.Fields(out.String()) {
		name, value, _ := strings.Cut(field, "=")
		switch name {
		case "told":
			c.told = value
		case "points":
			fmt.Sscan(value, &c.points)
		}
	}
}

func spec(o *order) childSpec { return childSpec{ID: o.ID, Fail: o.Fail, Modes: o.Modes} }
