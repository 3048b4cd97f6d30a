package operate

import (
	"fmt"
	"io"
	"os"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// Escaped returns a writer that escapes terminal control characters in the form \u001b, which leaves the value of JSON
// unchanged. Newlines and tabs pass through, so a value that must stay on one line still needs [Printable].
// On a terminal, a [Tone] becomes a colour unless environ forbids it.
func Escaped(w io.Writer, environ []string) io.Writer {
	return &escaper{w: w, colour: IsTerminal(w) && wantsColour(environ)}
}

// Unescaped returns the writer behind [Escaped]. Use it for the program's own control sequences and for data that must
// not be altered.
func Unescaped(w io.Writer) io.Writer {
	if e, ok := w.(*escaper); ok {
		return e.w
	}
	return w
}

// UseTerminalForm gives a pipe the words and columns of a terminal. w must come from [Escaped].
func UseTerminalForm(w io.Writer) {
	if e, ok := w.(*escaper); ok {
		e.terminalForm = true
	}
}

// IsTerminal reports whether w writes to a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := Unescaped(w).(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

type escaper struct {
	w            io.Writer
	colour       bool
	terminalForm bool // see UseTerminalForm

	mu      sync.Mutex
	partial []byte // an incomplete UTF-8 sequence, held until the next write
}

// Write escapes p and forwards it in a single write, so that lines from different goroutines do not interleave.
func (e *escaper) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	text, shown := append(e.partial, p...), make([]byte, 0, len(p))
	for len(text) > 0 && utf8.FullRune(text) {
		r, n := utf8.DecodeRune(text)
		switch {
		case r == '\n', r == '\t', r == '\r' && len(text) > 1 && text[1] == '\n', r >= ' ' && r <= '~':
			shown = append(shown, text[0])
		case r == utf8.RuneError && n == 1, unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp):
			shown = fmt.Appendf(shown, `\u%04x`, r)
		default:
			shown = append(shown, text[:n]...)
		}
		text = text[n:]
	}
	e.partial = append([]byte(nil), text...)
	if _, err := e.w.Write(shown); err != nil {
		return 0, err
	}
	return len(p), nil
}
