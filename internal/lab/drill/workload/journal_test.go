//go:build unix

package workload

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestJournalKeepsWhatItsProcessSaid(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	before := Monotonic()
	for _, word := range []string{Begin, Succeeded} { // a process and the next one of its name
		j, err := OpenJournal(path)
		if err != nil {
			t.Fatal(err)
		}
		j.Append(word, "e-1", 2)
	}
	after := Monotonic()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var got []Entry
	read := func(text string) error {
		got = nil
		return ReadJournal(strings.NewReader(text), "p", func(e Entry) { got = append(got, e) })
	}
	for name, unfinished := range map[string]string{"whole": "", "killed in a line": "123 begin e-"} {
		if err := read(string(text) + unfinished); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if len(got) != 2 || got[0].At < before || got[1].At < got[0].At || got[1].At > after {
			t.Fatalf("%s: read %+v", name, got)
		}
		for i := range got {
			got[i].At = 0
		}
		want := []Entry{{Kind: Begin, EventID: "e-1", Attempt: 2, Process: "p"}, {Kind: Succeeded, EventID: "e-1", Attempt: 2, Process: "p"}}
		if !slices.Equal(got, want) {
			t.Errorf("%s: read %+v, want %+v", name, got, want)
		}
	}
	for _, broken := range []string{"1 begin e-1\n", "x begin e-1 1\n", "1 begin e-1 x\n", "\n"} {
		if read(broken) == nil {
			t.Errorf("read %+v from %q", got, broken)
		}
	}
}

func TestMonotonicClockGoesOn(t *testing.T) {
	before := Monotonic()
	time.Sleep(time.Millisecond)
	if passed := Monotonic() - before; passed < time.Millisecond {
		t.Errorf("%s passed in a millisecond", passed)
	}
}
