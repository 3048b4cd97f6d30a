//go:build full

package main

import (
	"fmt"
	"go/format"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/tooltest"
)

var (
	tutorialStep = regexp.MustCompile("(?s)(.*?)```(\\w+)\n(.*?)```\n") // prose, then a block's language and text
	tutorialFile = regexp.MustCompile("as `(\\S+\\.go)`:\\s*$")
)

// TestTutorial does what docs/guide/tutorial.md says. It saves each go block under the name before it, types each sh block
// into one shell, and waits for the lines of each text block.
func TestTutorial(t *testing.T) {
	t.Parallel()
	tooltest.Install(t, "examples.sh", "curl")
	tooltest.Need(t, "bash and curl", "bash", "-c", "curl --version")
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(root, "docs", "guide", "tutorial.md"))
	if err != nil {
		t.Fatal(err)
	}
	address := func() string { return fmt.Sprint("127.0.0.1:", freeport.Take()) }
	console, dir := address(), t.TempDir()
	dev := clitest.StartDev(t, nil, "--data", clitest.PreparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--admin-listen", console, "--rate", "0")
	api, err := client.New(client.Config{URL: "http://" + console})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	sh := openShell(t, dir, "JETMESH_DATABASE_URL="+dev.DatabaseURL, "JETMESH_NATS_URL="+dev.NATSURL, "CHECKOUT="+root)

	here := strings.NewReplacer("/path/to/jetmesh", `"$CHECKOUT"`, "127.0.0.1:3000", address())
	for _, step := range tutorialStep.FindAllStringSubmatch(here.Replace(string(page)), -1) {
		prose, language, block := step[1], step[2], step[3]
		if strings.Contains(prose, "*exhausted*") {
			meshtest.Await(t, "one group of two exhausted events", func() bool {
				list, err := api.ListFailureGroups(t.Context())
				return err == nil && len(list.Groups) == 1 && list.Groups[0].Exhausted == 2
			})
		}
		if strings.Contains(prose, "**Try one**") {
			replayAsTheConsoleDoes(t, api)
		}
		switch name := tutorialFile.FindStringSubmatch(prose); {
		case language == "go" && name != nil:
			if formatted, err := format.Source([]byte(block)); err != nil || string(formatted) != block {
				t.Errorf("%s is not formatted (%v), want\n%s", name[1], err, formatted)
			}
			if err := os.WriteFile(filepath.Join(dir, "cinema", name[1]), []byte(block), 0o644); err != nil {
				t.Fatal(err)
			}
		case language == "sh":
			sh.enter(block)
		case language == "text":
			sh.expect(block)
		default:
			t.Fatalf("this %s block is neither a named file, commands nor output:\n%s", language, block)
		}
	}
	sh.enter("wait\n") // returns only if the page has stopped its services
	if got := sh.screen.String(); strings.Count(got, "mail: sent") != 4 || strings.Count(got, "loyalty: ") != 4 {
		t.Error("want four mails and four rewards, one for each ticket")
	}
	dev.Interrupt()
}

// replayAsTheConsoleDoes replays one event and then the rest, like the buttons that the page names.
func replayAsTheConsoleDoes(t *testing.T, api *client.Client) {
	t.Helper()
	mail := client.Values{"mail"}
	events, err := api.ListEvents(t.Context(), client.ListEventsParams{Consumer: mail, Status: client.Statuses{"failed"}})
	if err != nil || len(events.Items) != 2 {
		t.Fatalf("failed events: %+v, %v; want 2", events.Items, err)
	}
	if _, err := api.ReplayEvent(t.Context(), events.Items[0].Id, client.ReplayAction{}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.ReplayEvents(t.Context(), client.EventReplayBatch{Filter: &client.EventFilter{Consumer: mail, Status: client.Values{"failed"}}}); err != nil {
		t.Fatal(err)
	}
}

// A shell is a terminal that closes at the first command that fails.
type shell struct {
	t      *testing.T
	keys   io.Writer
	screen output
	read   int // bytes of the screen that earlier calls of expect have seen
	ended  chan struct{}
}

func openShell(t *testing.T, dir string, env ...string) *shell {
	t.Helper()
	flags, err := exec.Command("go", "env", "GOFLAGS").Output()
	if err != nil {
		t.Fatal(err)
	}
	sh := &shell{t: t, ended: make(chan struct{})}
	cmd := exec.CommandContext(t.Context(), "bash", "-e")
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // lets the trap run
	cmd.WaitDelay = meshtest.Patience
	cmd.Dir = dir
	cmd.Stdout = &sh.screen
	cmd.Stderr = &sh.screen
	// In the page's workspace and with this run's flags, jetmesh's packages come from the build cache.
	cmd.Env = append(append(clitest.CleanEnv(), env...), "GOWORK=", "GOPROXY=off", "no_proxy=127.0.0.1",
		"GOFLAGS="+strings.TrimSpace(string(flags))+" '-ldflags=-s -w' -vet=off -count=1")
	if sh.keys, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = cmd.Wait() // enter reports an early end
		close(sh.ended)
	}()
	t.Cleanup(func() {
		<-sh.ended
		if t.Failed() || testing.Verbose() {
			t.Logf("the terminal shows:\n%s", sh.screen.String())
		}
	})
	sh.enter("trap 'kill $(jobs -p) 2>/dev/null' EXIT\n")
	return sh
}

// enter types lines, and waits for the next prompt. A build may take much longer than meshtest.Patience.
func (sh *shell) enter(lines string) {
	sh.t.Helper()
	const prompt = "[prompt]"
	before := strings.Count(sh.screen.String(), prompt)
	if _, err := fmt.Fprintf(sh.keys, "%secho '%s'\n", lines, prompt); err != nil {
		sh.t.Fatal(err)
	}
	for limit := time.After(5 * time.Minute); strings.Count(sh.screen.String(), prompt) == before; {
		select {
		case <-sh.ended:
			sh.t.Fatalf("a command failed:\n%s", lines)
		case <-limit:
			sh.t.Fatalf("a command does not end:\n%s", lines)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// expect waits for new lines on the screen, in any order. "…" stands for any text.
func (sh *shell) expect(lines string) {
	sh.t.Helper()
	for line := range strings.Lines(lines) {
		line = strings.TrimSpace(line)
		pattern := regexp.MustCompile(regexp.MustCompile(` ?… ?`).ReplaceAllString(regexp.QuoteMeta(line), ".*"))
		meshtest.Await(sh.t, strconv.Quote(line), func() bool { return pattern.MatchString(sh.screen.String()[sh.read:]) })
	}
	sh.read = len(sh.screen.String())
}
