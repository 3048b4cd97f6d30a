package dev

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

// A screen keeps a status line below all other output. On a terminal the line is rewritten in place. Otherwise each
// update is printed as a new line.
type screen struct {
	out      io.Writer
	terminal bool

	mu     sync.Mutex
	kept   string    // on a terminal: a short line that stays above the status line
	line   string    // on a terminal: the status line now shown
	last   string    // without a terminal: the last status line printed
	lastAt time.Time // when the last status line was printed
}

// plainLineInterval is the minimum time between status lines when the output is not a terminal.
const plainLineInterval = 5 * time.Second

func newScreen(out io.Writer) *screen {
	return &screen{out: out, terminal: operate.IsTerminal(out)}
}

// clearLine is the escape sequence that moves the cursor to the start of the row and erases the row.
const clearLine = "\r\x1b[K"

// lineUp is the escape sequence that moves the cursor to the previous row.
const lineUp = "\x1b[A"

// keep sets the line that stays above the status line. Call it before the first show.
func (s *screen) keep(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = line
}

// show replaces the status line.
func (s *screen) show(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.terminal:
		if s.line == "" && s.kept != "" {
			fmt.Fprintln(s.out, s.kept)
		}
		s.line = line
		fmt.Fprint(operate.Unescaped(s.out), clearLine, line)
	case line != s.last && time.Since(s.lastAt) >= plainLineInterval:
		s.last = line
		s.lastAt = time.Now()
		fmt.Fprintln(s.out, line)
	}
}

// endLine ends the status line with a newline, so that later output appears below it.
func (s *screen) endLine() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.line != "" {
		fmt.Fprintln(s.out)
		s.line = ""
	}
}

// Write prints whole lines above the status line.
func (s *screen) Write(p []byte) (int, error) { return s.writeAbove(s.out, p) }

func (s *screen) writeAbove(w io.Writer, p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.line == "" {
		return w.Write(p)
	}
	fmt.Fprint(operate.Unescaped(s.out), clearLine)
	if s.kept != "" {
		fmt.Fprint(operate.Unescaped(s.out), lineUp, clearLine)
	}
	n, err := w.Write(p)
	if s.kept != "" {
		fmt.Fprintln(s.out, s.kept)
	}
	fmt.Fprint(s.out, s.line)
	return n, err
}

// logger returns a logger that prints plain lines above the status line. Unless the user chose a level, it prints only
// warnings and errors: the lines of a normal start would bury the greeting.
func (s *screen) logger(set *settings.Settings, stderr io.Writer) zerolog.Logger {
	console := zerolog.ConsoleWriter{Out: stderr, TimeFormat: time.TimeOnly, NoColor: true}
	if operate.IsTerminal(stderr) {
		console.Out = aboveLineWriter{s, operate.Unescaped(stderr)}
		console.NoColor = os.Getenv("NO_COLOR") != ""
	}
	log := set.Logger(stderr).Output(console)
	if set.Origins["log-level"] == "" {
		return log.Level(zerolog.WarnLevel)
	}
	return log
}

type aboveLineWriter struct {
	s *screen
	w io.Writer
}

func (a aboveLineWriter) Write(p []byte) (int, error) { return a.s.writeAbove(a.w, p) }
