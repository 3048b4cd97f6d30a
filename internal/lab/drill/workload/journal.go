//go:build unix

package workload

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// The kinds of journal entries for an event. Writers log before and after a commit, handlers before and after a run.
const (
	Ending     = "about"      // the event's transaction is about to commit or roll back
	Committed  = "committed"  // the commit was confirmed
	RolledBack = "rolledback" // the transaction ended without an attempt to commit
	Unknown    = "unknown"    // the commit was sent, but not confirmed
	Begin      = "begin"      // a handler begins
	Succeeded  = "succeeded"  // a handler is about to return nil
	Failed     = "failed"     // a handler is about to return an error, or to panic
	CutOff     = "cutoff"     // a handler is about to return because its context ended
	Tapped     = "tapped"     // the tap received the event
)

// The kinds of journal entries for a command. A command that is enqueued again after an unconfirmed commit keeps its
// id.
const (
	Enqueued  = "enqueued"  // the commit of its transaction was confirmed
	Executing = "executing" // a handler begins
	Executed  = "executed"  // a handler is about to return nil
)

// The kinds of journal entries about topics.
const (
	Publishing = "publishing" // Publish has returned, and its transaction is still open
	Committing = "committing" // that transaction is about to end
	Published  = "published"  // its commit was confirmed
	Posted     = "posted"     // a subscriber's handler is about to return nil; the id is from [Subscriber.EntryID]
	Subscribed = "subscribed" // NATS has a subscriber's registration; the subscriber's name stands in place of an id
)

// An Entry is one line of a journal.
type Entry struct {
	At      time.Duration // on the machine's monotonic clock, which is the same in all processes
	Kind    string
	EventID string
	Attempt int    // the handler's attempt number; 0 in a writer's entries
	Process string // the journal's process; set by ReadJournal
}

// A Journal is a process's append-only log file. Each entry takes one write, so killing the process loses no entry. The
// file is not synced, because the drill does not simulate machine crashes.
type Journal struct {
	mu   sync.Mutex
	file *os.File
	buf  []byte
}

// OpenJournal opens or creates a journal for appending.
func OpenJournal(path string) (*Journal, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	return &Journal{file: f}, nil
}

// Append writes an entry. If the write fails, it exits the process, because an incomplete journal invalidates the
// drill.
func (j *Journal) Append(kind, eventID string, attempt int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.buf = fmt.Appendf(j.buf[:0], "%d %s %s %d\n", Monotonic(), kind, eventID, attempt)
	if _, err := j.file.Write(j.buf); err != nil {
		fmt.Fprintln(os.Stderr, "drill worker: journal:", err)
		os.Exit(3)
	}
}

// ReadJournal calls fn for each entry. It ignores an incomplete last line, which a killed process can leave.
func ReadJournal(r io.Reader, process string, fn func(Entry)) error {
	lines := bufio.NewReader(r)
	for n := 1; ; n++ {
		line, err := lines.ReadString('\n')
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		fields := strings.Fields(line)
		if len(fields) != 4 {
			return fmt.Errorf("journal of %s, line %d: %q", process, n, line)
		}
		at, errAt := strconv.ParseInt(fields[0], 10, 64)
		attempt, errAttempt := strconv.Atoi(fields[3])
		if errAt != nil || errAttempt != nil {
			return fmt.Errorf("journal of %s, line %d: %q", process, n, line)
		}
		fn(Entry{At: time.Duration(at), Kind: fields[1], EventID: fields[2], Attempt: attempt, Process: process})
	}
}

// Monotonic reads the machine's monotonic clock, which changes to the wall clock do not affect.
func Monotonic() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic(err) // every Unix system has this clock
	}
	return time.Duration(ts.Nano())
}
