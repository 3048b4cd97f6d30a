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

// Journal entries for an event. Writers log before and after a commit, handlers before and after a run.
const (
	About      = "about"      // the transaction that wrote it is about to commit, or to roll back
	Committed  = "committed"  // its commit was confirmed
	RolledBack = "rolledback" // its rollback was asked for, and no commit ever was
	Unknown    = "unknown"    // its commit was asked for, and no answer came
	Begin      = "begin"      // a handler begins
	Succeeded  = "succeeded"  // a handler is about to return nil
	Failed     = "failed"     // a handler is about to return an error, or to panic
	CutOff     = "cutoff"     // a handler is about to return because its context ended
	Tapped     = "tapped"     // the tap has seen it
)

// Journal entries for a command. A command that is enqueued again after an unknown commit keeps its id.
const (
	Enqueued  = "enqueued"  // the commit of its transaction was confirmed
	Executing = "executing" // a handler begins
	Executed  = "executed"  // a handler is about to return nil
)

// An Entry is one line of a journal.
type Entry struct {
	At      time.Duration // on the machine's monotonic clock, which is the same in all processes
	Word    string
	EventID string
	Attempt int    // of the handler
	Process string // who wrote it; not in the line
}

// A Journal is a file that a process appends to: each entry with one write, so that a process that is
// killed loses none it has written. (A machine that crashes is not part of the drill: nothing is synced.)
type Journal struct {
	mu   sync.Mutex
	file *os.File
	buf  []byte
}

// OpenJournal opens a file for more entries.
func OpenJournal(path string) (*Journal, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	return &Journal{file: f}, nil
}

// Note appends an entry. A journal that cannot be written makes the drill worthless, so that ends the
// process.
func (j *Journal) Note(word, eventID string, attempt int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.buf = fmt.Appendf(j.buf[:0], "%d %s %s %d\n", Monotonic(), word, eventID, attempt)
	if _, err := j.file.Write(j.buf); err != nil {
		fmt.Fprintln(os.Stderr, "drill worker: journal:", err)
		os.Exit(3)
	}
}

// ReadJournal calls fn with each entry. An unfinished last line is left out: its process was killed
// before it had said it.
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
		fn(Entry{At: time.Duration(at), Word: fields[1], EventID: fields[2], Attempt: attempt, Process: process})
	}
}

// Monotonic reads the machine's monotonic clock, which no step of the wall clock touches.
func Monotonic() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic(err) // every system that has processes to kill has it
	}
	return time.Duration(ts.Nano())
}
