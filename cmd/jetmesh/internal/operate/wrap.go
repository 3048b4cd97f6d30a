package operate

import (
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

// endless is the width of a pipe in the terminal's form. grep needs lines that are neither cut nor wrapped.
const endless = 1 << 30

// Width returns the number of columns of the terminal that w writes to. It returns 0 if w is not a terminal, unless
// [UseTerminalForm] was called.
func Width(w io.Writer) (columns int) {
	if f, ok := Unescaped(w).(*os.File); ok {
		columns, _, _ = term.GetSize(int(f.Fd()))
	}
	if e, ok := w.(*escaper); ok && e.terminalForm && columns <= 0 {
		return endless
	}
	return max(columns, 0)
}

// Wrap breaks a line at spaces to fit a width, and indents the lines that follow. Words stay whole, so that ids and
// URLs can be copied. A width of 0 leaves the line as it is.
func Wrap(line string, indent, width int) string {
	if width == 0 || utf8.RuneCountInString(line) <= width {
		return line
	}
	var b strings.Builder
	used := 0
	for i, word := range strings.Split(line, " ") {
		size := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case used+1+size <= width:
			b.WriteByte(' ')
			used++
		case size > 0:
			used = max(min(indent, width-size), 0)
			b.WriteString("\n" + strings.Repeat(" ", used))
		}
		b.WriteString(word)
		used += size
	}
	return b.String()
}
