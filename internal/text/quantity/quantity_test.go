package quantity

import "testing"

func TestNumbersAreGrouped(t *testing.T) {
	for n, want := range map[int]string{0: "0", 7: "7", 999: "999", 1234: "1,234", 100000: "100,000", 1234567: "1,234,567", -1234: "-1,234", -123: "-123"} {
		if got := Number(n); got != want {
			t.Errorf("%d is %q, want %q", n, got, want)
		}
	}
}

func TestWordsAgreeWithTheirNumber(t *testing.T) {
	for _, text := range []struct{ got, want string }{
		{Of(0, "event"), "0 events"},
		{Of(1, "event"), "1 event"},
		{Of(1234, "event"), "1234 events"},
		{Phrase(1234, "event is", "events are"), "1234 events are"},
		{Grouped(1234, "event"), "1,234 events"},
		{GroupedPhrase(1, "event", "events"), "1 event"},
		{GroupedPhrase(2, "event", "events"), "2 events"},
	} {
		if text.got != text.want {
			t.Errorf("got %q, want %q", text.got, text.want)
		}
	}
}
