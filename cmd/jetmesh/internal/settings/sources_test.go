package settings

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestHarmlessFormsOfFilesAreRead(t *testing.T) {
	t.Parallel()
	utf16 := strings.Join(strings.Split("name: shop\r\n", ""), "\x00") + "\x00"
	for text, want := range map[string]string{
		"\ufeffname: shop\r\n":                    "shop",
		"\xff\xfe" + utf16:                        "shop",
		"#\u00a0“note”\rname: shop # 5\u00a0s\r":  "shop",
		"name: '\u00a0“shop”'":                    "\u00a0“shop”",
		"name: Ann’s\u00a0shop <ann@example.com>": "Ann’s\u00a0shop <ann@example.com>",
	} {
		if f, err := readFile(settingsFile(t, text)); err != nil || f.entries["name"].text != want {
			t.Errorf("%q: got %+v, %v; want the name %q", text, f.entries, err, want)
		}
	}
}

func TestDurationFromAVariableTakesDays(t *testing.T) {
	t.Parallel()
	cmd := &cobra.Command{}
	got := cmd.Flags().Duration("retention", 0, "")
	ReadAsTyped(cmd)
	if err := (settingValue{from: "a variable", text: "2d"}).set(cmd.Flags().Lookup("retention")); err != nil || *got != 48*time.Hour {
		t.Errorf("2d is read as %s, error %v; want 48h", *got, err)
	}
}

// settingsFile writes lines to a temporary file and returns its path.
func settingsFile(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "jetmesh.yaml")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
