package clip

import "testing"

func TestClipCutsBetweenCharacters(t *testing.T) {
	for _, c := range []struct {
		in        string
		limit     int
		text, raw string
	}{
		{"abc", 3, "abc", "abc"},
		{"abcd", 3, "abc…", "abc…"},
		{"aé", 2, "a…", "a…"},
		{"a\xffb", 5, "a\ufffdb", "a\xffb"},
		{"a\xffb", 4, "a\ufffd…", "a\xffb"},
		{"a\xffbcde", 5, "a\ufffdb…", "abcd…"},
	} {
		if got := Text(c.in, c.limit); got != c.text {
			t.Errorf("Text(%q, %d) = %q, want %q", c.in, c.limit, got, c.text)
		}
		if got := Raw(c.in, c.limit); got != c.raw {
			t.Errorf("Raw(%q, %d) = %q, want %q", c.in, c.limit, got, c.raw)
		}
	}
}
