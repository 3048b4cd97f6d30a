package doctest

import (
	"os"
	"strings"
	"testing"
)

const marker = "<!-- The rest of this page is generated from the code: make reference -->\n"

// Generated fails the test unless the part of page after the marker line equals text. If UPDATE_REFERENCE is set, it
// rewrites that part instead.
func Generated(tb testing.TB, page, text string) {
	tb.Helper()
	stored, err := os.ReadFile(page)
	if err != nil {
		tb.Fatal(err)
	}
	head, tail, found := strings.Cut(string(stored), marker)
	switch {
	case !found:
		tb.Errorf("%s lacks the line %s", page, marker)
	case os.Getenv("UPDATE_REFERENCE") != "":
		if err := os.WriteFile(page, []byte(head+marker+text), 0o644); err != nil {
			tb.Fatal(err)
		}
	case tail != text:
		tb.Errorf("%s differs from the code: run make reference", page)
	}
}

var escapes = strings.NewReplacer("|", `\|`, "<", `\<`, "*", `\*`, "\n", " ")

// Cell escapes plain text for a cell of a Markdown table.
func Cell(text string) string { return escapes.Replace(text) }
