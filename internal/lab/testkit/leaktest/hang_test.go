package leaktest

import (
	"regexp"
	"strings"
	"testing"

	"jetmesh/internal/obs/version"
)

func TestHangingTestIsFoundWithAStableStack(t *testing.T) {
	release, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		t.Run("hangs", func(*testing.T) { <-release })
	}()
	defer func() { close(release); <-ended }()
	receives := regexp.MustCompile(`^chan receive`)
	for {
		for _, g := range stacks(receives) {
			if test := g.blockedTest(); strings.Contains(test, ".TestHangingTestIsFoundWithAStableStack") {
				if strings.Contains(test, "0x") || strings.Contains(g.text, "goroutine ") {
					t.Errorf("got a stack with addresses or goroutine ids, want them removed: %s", g.text)
				}
				return
			}
		}
		if t.Context().Err() != nil {
			t.Fatal("the hanging test was not found")
		}
	}
}

func TestTestThatWaitsForItsTurnDoesNotHang(t *testing.T) {
	for frames, want := range map[string]string{
		"testing.(*T).Parallel()\n\tx.go:1\nMODULE/mesh_test.TestA()\n\tx.go:1\ntesting.tRunner()\n\tx.go:1":              "",
		"testing.(*T).Run()\n\tx.go:1\nMODULE/mesh_test.TestA()\n\tx.go:1\ntesting.tRunner()\n\tx.go:1":                   "",
		"testing.tRunner.func1()\n\tx.go:1\ntesting.tRunner()\n\tx.go:1":                                                  "",
		"sync.(*WaitGroup).Wait()\n\tx.go:1\nMODULE/mesh_test.TestA.func2()\n\tx.go:1\ntesting.tRunner()\n\tx.go:1":       "MODULE/mesh_test.TestA.func2()",
		"sync.(*Once).doSlow()\n\tx.go:1\nMODULE/mesh_test.TestA()\n\tx.go:1\ntesting.tRunner()\n\tx.go:1":                "",
		"os/exec.(*Cmd).Run()\n\tx.go:1\nMODULE/mesh_test.TestA()\n\tx.go:1\ntesting.tRunner()\n\tx.go:1":                 "",
		"sync.(*WaitGroup).Wait()\n\tx.go:1\nMODULE/mesh.(*Mesh).Run()\n\tx.go:1\ncreated by MODULE/mesh_test.TestA\n\tx": "",
	} {
		frames = strings.ReplaceAll(frames, "MODULE", version.Module)
		want = strings.ReplaceAll(want, "MODULE", version.Module)
		if got := (stack{text: frames}).blockedTest(); got != want {
			t.Errorf("%q: %q, want %q", frames, got, want)
		}
	}
}

func TestStacksShowThisModulesFrames(t *testing.T) {
	frames := "sync.wait()\n\tsync/a.go:1\nsync.(*Once).Do()\n\tsync/b.go:2\nMODULE/mesh.run()\n\tMODULE/mesh/run.go:3\ntesting.tRunner()\n\ttesting/c.go:4"
	got := stack{text: strings.ReplaceAll(frames, "MODULE", version.Module)}.ownFrames()
	if want := "\tsync.(*Once).Do()\n\t" + version.Module + "/mesh.run() run.go:3\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestSleepOnFakeTimeIsNoHang(t *testing.T) {
	frames := "time.Sleep()\n\tx.go:1\n" + version.Module + "/mesh_test.TestA()\n\tx.go:1\ntesting.tRunner()\n\tx.go:1"
	for state, hangs := range map[string]bool{"sleep, 1 minutes": true, "sleep (durable), 1 minutes, synctest bubble 1": false} {
		if got := (stack{state, frames}).blockedTest(); (got != "") != hangs {
			t.Errorf("%s: %q", state, got)
		}
	}
}
