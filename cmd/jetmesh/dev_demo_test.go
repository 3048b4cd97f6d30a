//go:build full

package main

import (
	"bytes"
	"context"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/examples/platform/demo"
	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
)

// The demo shows every state that it lists, by the command that it names, and at its end the books balance.
//
//test:slow
func TestDemoShowsEveryState(t *testing.T) {
	t.Parallel()
	admin := "127.0.0.1:" + strconv.Itoa(freeport.Take())
	dev := clitest.StartDev(t, nil, "--demo", "--data", clitest.PreparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--admin-listen", admin)

	// Each state has its own watcher: on a busy machine, one pass over all commands takes longer than a short state lasts.
	ctx, stop := context.WithCancel(t.Context())
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer stop()
	var missing atomic.Int64
	missing.Store(int64(len(demo.States)))
	for _, s := range demo.States {
		watchers.Go(func() {
			if !watchState(ctx, t, s, "http://"+admin) {
				t.Errorf("it did not show that %s: jetmesh %s", s.What, s.Command)
				return
			}
			missing.Add(-1)
		})
	}

	// The limit is two whole rounds of the script, which a busy machine stretches.
	for scenes, round := 0, 1; missing.Load() > 0 && round <= 2 && !dev.HasEnded(); {
		before := scenes
		meshtest.Await(t, "the demo's next scene", func() bool {
			scenes, round = demoProgress(dev.Stdout.String())
			return scenes > before || missing.Load() == 0 || dev.HasEnded()
		})
	}
	if missing.Load() > 0 {
		t.Fatal(dev.Stdout.String(), dev.Stderr.String())
	}
	dev.Interrupt()
	if !regexp.MustCompile(`(?m)^The books balance`).MatchString(dev.Stdout.String()) {
		t.Errorf("it ended with %s", dev.Stdout.String())
	}
}

// watchState reports whether the state's command shows it before ctx ends.
func watchState(ctx context.Context, t *testing.T, s demo.State, adminURL string) bool {
	for tick := time.Tick(time.Second); ; {
		var out bytes.Buffer
		if runHere(ctx, t, append(strings.Fields(s.Command), "--admin-url", adminURL), &out, io.Discard) == exitOK && s.Shown.Match(out.Bytes()) {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-tick:
		}
	}
}

var demoScene = regexp.MustCompile(`(?m)^\d\d:\d\d:\d\d  (.+)$`)

// demoProgress counts the scenes that the demo has told, and the rounds that it has begun.
func demoProgress(stdout string) (scenes, rounds int) {
	told := demoScene.FindAllStringSubmatch(stdout, -1)
	for _, scene := range told {
		if scene[1] == told[0][1] {
			rounds++
		}
	}
	return len(told), rounds
}
