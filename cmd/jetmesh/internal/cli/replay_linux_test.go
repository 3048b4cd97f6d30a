//go:build full

package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
)

// A person at a terminal runs the program: what it shows there, and what it answers on stdout.
type person struct {
	t        *testing.T
	keyboard *os.File
	cmd      *exec.Cmd

	mu     sync.Mutex
	screen bytes.Buffer
	stdout bytes.Buffer
	read   sync.WaitGroup
}

func atTerminal(t *testing.T, args ...string) *person {
	t.Helper()
	ours, theirs := terminal(t)
	p := &person{t: t, keyboard: ours, cmd: exec.CommandContext(t.Context(), clitest.Program(t), args...)}
	p.cmd.Env = append(clitest.CleanEnv(), clitest.VariablesOf(t)...)
	p.cmd.Stdin = theirs
	p.cmd.Stderr = theirs
	p.cmd.Stdout = &p.stdout
	err := p.cmd.Start()
	theirs.Close()
	if err != nil {
		t.Fatal(err)
	}
	p.read.Go(func() {
		part := make([]byte, 4096)
		for {
			n, err := ours.Read(part)
			p.mu.Lock()
			p.screen.Write(part[:n])
			p.mu.Unlock()
			if err != nil {
				return // the program has ended
			}
		}
	})
	return p
}

func (p *person) sees(text string) {
	p.t.Helper()
	meshtest.Await(p.t, "the terminal to show "+text, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return strings.Contains(p.screen.String(), text)
	})
}

func (p *person) types(text string) {
	p.t.Helper()
	if _, err := p.keyboard.WriteString(text); err != nil {
		p.t.Fatal(err)
	}
}

func (p *person) ends(wantCode int, wantOut, wantScreen string) {
	p.t.Helper()
	_ = p.cmd.Wait()
	p.read.Wait()
	if code := p.cmd.ProcessState.ExitCode(); code != wantCode || !strings.Contains(p.stdout.String(), wantOut) || !strings.Contains(p.screen.String(), wantScreen) {
		p.t.Fatalf("jetmesh %v: code %d, stdout %q, terminal %q, want %d, %q, %q", p.cmd.Args[1:], code, p.stdout.String(), p.screen.String(), wantCode, wantOut, wantScreen)
	}
}

// Many are counted, asked about, replayed by a job with its progress shown, and refused one by one.
//
//test:slow
func TestManyAreReplayed(t *testing.T) {
	t.Parallel()
	o := operated(t)
	mended := o.failing()
	ids := o.fail(meshtest.SeparateEvents("mail", 12))
	meshtest.Await(t, "the failures to be listed", func() bool {
		return answers[client.BatchPreview](o, exitOK, "events replay --subscriber mail --dry-run")[0].Count == len(ids)
	})
	o.expect(exitOK, "12 events would be replayed, 0 refused", "", "events replay --subscriber mail --status failed --dry-run")
	o.expect(exitUsage, "", "give --yes", "events replay --subscriber mail")

	p := atTerminal(t, "events", "replay", "--subscriber", "mail")
	p.sees("Replay 12 events? [y/N] ")
	p.types("\n")
	p.ends(exitFailure, "", "not confirmed, nothing was changed")
	p = atTerminal(t, "events", "replay", "--subscriber", "mail")
	p.sees("[y/N] ")
	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	p.ends(operate.ExitInterrupted, "", "nothing was changed")
	if page := answers[client.JobPage](o, exitOK, "jobs ls"); len(page[0].Items) != 0 {
		t.Fatalf("want no jobs, got %+v", page)
	}

	// Interrupted, it goes on without us, and is cancelled.
	p = atTerminal(t, "events", "replay", "--subscriber", "mail", "--per-second", "1")
	p.sees("[y/N] ")
	p.types("y\n")
	p.sees(" / 12")
	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	p.ends(operate.ExitInterrupted, "", "jetmesh jobs wait")
	jobs := answers[client.JobPage](o, exitOK, "jobs ls")[0].Items
	if len(jobs) != 1 || jobs[0].Total != 12 {
		t.Fatalf("want one job of 12 records, got %+v", jobs)
	}
	o.expect(exitOK, "job "+jobs[0].Id+" is ", "", "jobs cancel "+jobs[0].Id)
	code, out, errs := runCommand(t, "jobs", "wait", jobs[0].Id)
	if code == exitOK || !strings.Contains(errs, "cancelled") {
		t.Errorf("want a failure that says cancelled, got exit code %d, %q, %q", code, out, errs)
	}
	meshtest.Await(t, "the rows to follow the job's decisions", func() bool {
		open, err := engine.Of(o.admin.Service.Mesh).Ledger.OpenDecisions(t.Context())
		return err == nil && len(open) == 0
	})
	for _, id := range ids { // those that were replayed have failed again
		o.AwaitStatus(id, "failed")
	}
	meshtest.Await(t, "all failures to be listed again", func() bool {
		return answers[client.BatchPreview](o, exitOK, "events replay --subscriber mail --dry-run")[0].Count == len(ids)
	})

	mended.Store(true)
	p = atTerminal(t, "events", "replay", "--subscriber", "mail", "--reason", "template added")
	p.sees("[y/N] ")
	p.types("yes\n")
	p.ends(exitOK, "12 replayed, 0 refused", "100 %")
	for _, id := range ids {
		o.AwaitStatus(id, "dispatched")
	}

	// By ids: what was dispatched is refused, each with its reason.
	mended.Store(false)
	more := o.fail(meshtest.SeparateEvents("mail", 3))
	mended.Store(true)
	line := "events replay --yes --per-second 1000 " + strings.Join(append(more, ids[0]), " ")
	o.expect(exitOK, ids[0], "", line+" --dry-run")
	out = o.expect(operate.ExitPartial, ids[0]+"  dispatched  illegal_transition", "(100 %)", line)
	if !strings.Contains(out, "3 replayed, 1 refused") {
		t.Errorf("want 3 replayed and 1 refused, got %q", out)
	}
	var job client.Job
	code, out, errs = runCommand(t, strings.Fields("events replay --yes --per-second 1000 -o json "+ids[0])...)
	if err := json.Unmarshal([]byte(out), &job); err != nil || code != operate.ExitConflict || job.RefusedCount != 1 || len(documents[problemDocument](t, errs)) != 1 {
		t.Errorf("want exit code 5, a job with 1 refusal and one problem, got exit code %d, %q, %q, %v", code, out, errs, err)
	}
	id := strings.TrimSpace(o.expect(exitOK, "", "", fmt.Sprintf("events replay --yes --detach %s", ids[0])))
	o.expect(operate.ExitConflict, id+" ended (all refused)", "all 1 were refused", "jobs wait "+id)
	o.expect(exitOK, "all refused", "", "jobs show "+id)
	o.expect(exitOK, id+"\n", "", "__complete jobs wait", "")
	o.expect(operate.ExitNotFound, "", "job nobody", "jobs wait nobody")
	o.expect(exitOK, "0 replayed, 0 refused", "", "events replay --subscriber nobody --yes")
}

// Dead letters are listed, shown, replayed and removed.
func TestDeadLettersAreOperated(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	o := operated(t)
	mended := o.failing()
	ids := o.writeFailed(3)
	meshtest.Await(t, "the dead letters to be listed", func() bool {
		return len(answers[client.DeadLetterPage](o, exitOK, "dead ls --subscription mail --consumer mail")[0].Items) == len(ids)
	})
	letters := answers[client.DeadLetterPage](o, exitOK, "dead ls --all --limit 1")[0].Items
	if len(letters) != 3 {
		t.Fatalf("want 3 dead letters, got %+v", letters)
	}
	seq := strconv.FormatInt(letters[0].Seq, 10)
	if shown := answers[client.DeadLetter](o, exitOK, "dead show "+seq); len(shown) != 1 || shown[0].EventId != letters[0].EventId || len(shown[0].Payload) == 0 {
		t.Errorf("want the first dead letter with its payload, got %+v", shown)
	}
	o.expect(exitOK, `no \x1b[2J template`, "", "dead ls")
	o.expect(exitOK, "dead letter "+seq+" was removed", "", "dead discard "+seq+" --reason", "test order")
	o.expect(operate.ExitNotFound, "", "dead letter "+seq, "dead show "+seq)
	mended.Store(true)
	o.expect(exitOK, "is sent to subscription mail again", "", "dead replay "+strconv.FormatInt(letters[1].Seq, 10))
	o.AwaitStatus(letters[1].EventId, "dispatched")
	o.expect(exitOK, "1 replayed, 0 refused", "", "dead replay --subscription mail --yes")
	o.AwaitStatus(letters[2].EventId, "dispatched")
	o.AwaitStatus(letters[0].EventId, "failed")
}

// What a filter chooses is skipped, marked and removed, too; a job stands while it is paused.
func TestManyAreSkippedAndMarked(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	o := operated(t)
	o.failing()
	o.writeFailed(12)
	// Discard first: the relay removes the dead letters of settled events.
	o.expect(exitOK, "12 removed, 0 refused", "", "dead discard --subscription mail --yes")
	o.expect(exitOK, "12 events would be skipped, 0 refused", "", "events skip --subscriber mail --dry-run")
	o.expect(exitUsage, "", "no terminal to confirm skipping of many events: give --yes", "events skip --subscriber mail")
	id := strings.TrimSpace(o.expect(exitOK, "", "", "events mark-handled --subscriber mail --yes --detach --per-second 1"))
	o.expect(exitOK, "is paused", "", "jobs pause "+id)
	o.expect(exitOK, "paused", "", "jobs show "+id)
	o.expect(exitOK, "is running", "", "jobs resume "+id)
	o.expect(exitOK, "is cancelled", "", "jobs cancel "+id)
	meshtest.Await(t, "its last step", func() bool {
		return !answers[client.JobPage](o, exitOK, "jobs ls")[0].Items[0].FinishedAt.IsZero()
	})
	left := o.Count("failed")
	p := atTerminal(t, "events", "skip", "--subscriber", "mail", "--reason", "test orders")
	p.sees(fmt.Sprintf("Skip %d events? [y/N] ", left))
	p.types("y\n")
	p.ends(exitOK, fmt.Sprintf("%d skipped, 0 refused", left), "100 %")
}
