package operate

import (
	"io"
	"strings"
)

// A Tone is a colour with a meaning, as in the console. The words always say the same.
type Tone int

const (
	Plain Tone = iota
	Amber      // it is retried, or may end by itself
	Red        // it needs attention
)

func toneOf(state string) Tone {
	switch state {
	case "exhausted", "dead", "held", "stalled", "overdue", "flagged", "failed", "refused":
		return Red
	case "retrying", "failing", "undoing":
		return Amber
	}
	return Plain
}

// wantsColour reports whether the user's variables allow colours.
func wantsColour(environ []string) bool {
	env := map[string]string{}
	for _, v := range environ {
		name, value, _ := strings.Cut(v, "=")
		env[name] = value
	}
	return env["NO_COLOR"] == "" && env["TERM"] != "" && env["TERM"] != "dumb"
}

// paint colours text that is already [Printable]. Write the result to [Unescaped] w.
func paint(w io.Writer, tone Tone, text string) string {
	if e, ok := w.(*escaper); !ok || !e.colour || tone == Plain {
		return text
	}
	return map[Tone]string{Amber: "\x1b[33m", Red: "\x1b[31m"}[tone] + text + "\x1b[0m"
}

// PrintMarked prints mark in a tone and then text, as one line that wraps on a terminal.
func PrintMarked(w io.Writer, tone Tone, mark, text string, indent int) error {
	mark = Printable(mark)
	line := Wrap(mark+Printable(text), indent, Width(w))
	rest, unbroken := strings.CutPrefix(line, mark)
	if !unbroken {
		mark = line
		rest = ""
	}
	_, err := io.WriteString(Unescaped(w), paint(w, tone, mark)+rest+"\n")
	return err
}
