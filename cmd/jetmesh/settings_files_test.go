package main

import (
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestHarmlessFormsOfFilesAreRead(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"\ufeffname: shop\r\n":                    "shop",
		"\xff\xfe" + widen("name: shop\r\n", 2):   "shop",
		"#\u00a0“note”\rname: shop # 5\u00a0s\r":  "shop",
		"name: '\u00a0“shop”'":                    "\u00a0“shop”",
		"name: Ann’s\u00a0shop <ann@example.com>": "Ann’s\u00a0shop <ann@example.com>",
	} {
		if f, err := readFile(settingsFile(t, text)); err != nil || f.entries["name"].text != want {
			t.Errorf("%q: %+v, %v", text, f.entries, err)
		}
	}
}

func TestDurationFromAVariableTakesDays(t *testing.T) {
	t.Parallel()
	cmd := &cobra.Command{}
	got := cmd.Flags().Duration("retention", 0, "")
	acceptDays(cmd)
	if err := (given{from: "a variable", text: "2d"}).set(cmd.Flags().Lookup("retention")); err != nil || *got != 48*time.Hour {
		t.Errorf("2d is read as %s, error %v; want 48h", *got, err)
	}
}
