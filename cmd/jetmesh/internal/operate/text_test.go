package operate

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestPrintableShowsWhatATerminalWouldObey(t *testing.T) {
	for text, want := range map[string]string{
		"plain, mit Umlauten äöü, 中文 🚀": "plain, mit Umlauten äöü, 中文 🚀",
		"\x1b[2Jgone":         `\x1b[2Jgone`,
		"a\tb\nc\r":           `a\tb\nc\r`,
		"\u009b31m":           `\u009b31m`,
		"\u202egnp.exe\u2066": `\u202egnp.exe\u2066`,
		"a\u2028b":            `a\u2028b`,
		"\xff\x80a":           `\xff\x80a`,
		"\x7f":                `\x7f`,
		"":                    "",
	} {
		if got := Printable(text); got != want {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		text := string(rapid.SliceOf(rapid.Byte()).Draw(t, "text")) + rapid.String().Draw(t, "runes")
		if shown := Printable(text); strings.ContainsFunc(shown, isUnsafe) || Printable(shown) != shown {
			t.Fatalf("%q is shown as %q", text, shown)
		}
	})
}

func TestPrintableJSONSaysTheSame(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		value := map[string]string{rapid.String().Draw(t, "name"): rapid.String().Draw(t, "text") + "\u009b\U000e0001\u202e\x1b"}
		body, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		text, err := PrintableJSON(body, "")
		if err != nil {
			t.Fatal(err)
		}
		var again map[string]string
		if err := json.Unmarshal([]byte(text), &again); err != nil {
			t.Fatalf("want valid JSON, got %v: %s", err, text)
		}
		for name, text := range value {
			if again[name] != text {
				t.Fatalf("%q became %q", text, again[name])
			}
		}
		if strings.ContainsFunc(strings.ReplaceAll(text, "\n", ""), isUnsafe) {
			t.Fatalf("want no unsafe characters, got %q", text)
		}
	})
}

func TestTableShowsNothingRaw(t *testing.T) {
	var out bytes.Buffer
	table := NewTable(&out, "ID", "WHAT", "WHEN")
	table.Row("a\tb\x1b", "", time.Time{})
	table.Row("long enough", 7, time.Date(2026, 1, 31, 9, 0, 0, 5, time.FixedZone("", 3600)))
	table.Field("absent", "")
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	want := "ID           WHAT  WHEN\na\\tb\\x1b     -     -\nlong enough  7     2026-01-31T08:00:00Z\n"
	if out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}

func TestClipCountsCharacters(t *testing.T) {
	if got := Clip("äöüß", 3); got != "äö…" {
		t.Errorf("want äö…, got %v", got)
	}
}

func TestMomentsAreTimesOrDurations(t *testing.T) {
	var at TimeFlag
	if err := at.Set("2026-01-31T09:00:00+01:00"); err != nil || at.Time.Format(time.RFC3339) != "2026-01-31T08:00:00Z" {
		t.Errorf("want 2026-01-31T08:00:00Z, got %v, %v", at.Time, err)
	}
	for text, want := range map[string]time.Duration{"90m": 90 * time.Minute, "7d": 7 * 24 * time.Hour, "0s": 0} {
		for _, ahead := range []bool{false, true} {
			m := TimeFlag{Future: ahead}
			before := time.Now()
			err := m.Set(text)
			d := want
			if !ahead {
				d = -want
			}
			if err != nil || m.Time.Before(before.Add(d)) || m.Time.After(time.Now().Add(d)) {
				t.Errorf("%s: got %v, %v; want %s from now", text, m.Time, err, d)
			}
		}
	}
	for _, text := range []string{"", "tomorrow", "-5m", "-1d", "d", "2026-01-31 08:00", "999999d"} {
		if err := new(TimeFlag).Set(text); err == nil {
			t.Errorf("%q is taken", text)
		}
	}
}
