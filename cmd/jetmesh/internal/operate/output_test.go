package operate

import (
	"strings"
	"testing"
)

func TestEscapedDoesNotDependOnHowTextIsSplit(t *testing.T) {
	t.Parallel()
	const text, want = "a\tü 👩\u200d💻\x1b[0m\u009b\x9b\u202e\rb\n", "a\tü 👩\u200d💻" + `\u001b[0m\u009b\ufffd\u202e\u000db` + "\n"
	for cut := range len(text) {
		var got strings.Builder
		w := Escaped(&got, nil)
		for _, part := range []string{text[:cut], text[cut:]} {
			if n, err := w.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatalf("Write returned %d, %v; want %d, nil", n, err, len(part))
			}
		}
		if got.String() != want {
			t.Errorf("split at %d: %q", cut, got.String())
		}
	}
}
