package bounds

import "testing"

func TestClippedTextIsShortAndValid(t *testing.T) {
	for text, want := range map[string]string{
		"short": "short", "a\xffb": "a\ufffdb", "1234567890": "1234567890", "12345678901": "1234567890…", "123456789é": "123456789…", "123456789\xff1": "123456789…",
	} {
		if got := Clip(text, 10); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
