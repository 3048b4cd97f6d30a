package cli

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestHelpFitsTheTerminal(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"--help", "serve --help", "bench --help"} {
		var out strings.Builder
		if code := runHere(t.Context(), t, strings.Fields(args), &out, &out); code != exitOK {
			t.Fatalf("%s: exit code %d, want 0: %s", args, code, out.String())
		}
		fitted := fitHelp(out.String(), 100)
		if !slices.Equal(strings.Fields(fitted), strings.Fields(out.String())) {
			t.Errorf("%s: the words changed:\n%s", args, fitted)
		}
		for line := range strings.SplitSeq(fitted, "\n") {
			if utf8.RuneCountInString(line) > 100 {
				t.Errorf("%s: too wide: %s", args, line)
			}
		}
	}
}
