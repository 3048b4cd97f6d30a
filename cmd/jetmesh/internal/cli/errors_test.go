package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"jetmesh/cmd/jetmesh/internal/settings"
)

// What is misspelt or out of its range is an error of the command line that names the right thing, or the setting.
func TestWrongCommandLinesNameTheRightOne(t *testing.T) {
	t.Parallel()
	for line, want := range map[string][]string{
		"event ls":                    {"did you mean events?", "`jetmesh --help`"},
		"events lst":                  {"did you mean ls?", "`jetmesh events --help`"},
		"events ls --stauts failed":   {"did you mean --status?", "`jetmesh events ls --help`"},
		"topology apply --prefix A-B": {"--prefix must be"},
		"migrate up --schema a;b":     {"--schema must be"},
		"doctor --schema a;b":         {"--schema must be"},
		"doctor --nats-ca /no/such.pem --nats-url nats://h": {"--nats-ca", "no such file"},
	} {
		code, out, errs := runCommand(t, strings.Fields(line)...)
		if code != exitUsage || out != "" || slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(errs, w) }) {
			t.Errorf("%s: exit code %d, want 2 with %q: %s%s", line, code, want, out, errs)
		}
	}
	if _, _, errs := runCommand(t, "nothingofthekind"); strings.Contains(errs, "did you mean") {
		t.Errorf("want no suggestion, got %v", errs)
	}
}

// Where the library that takes a setting has the default, `jetmesh config` tells that, and no zero.
func TestConfigTellsTheDefaultsOfLibraries(t *testing.T) {
	t.Parallel()
	all, _, _ := config(t, exitOK)
	if got := all["saga-retention"].Value; got != "168h" {
		t.Errorf("saga-retention is %q", got)
	}
	for _, cmd := range settings.CommandsOf(newRoot(nil)) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if st, is := all[f.Name]; is && strings.Contains(f.Usage, "default") && !strings.Contains(f.Usage, "default: none") && slices.Contains([]string{"", "0", "0s", "[]"}, st.Value) {
				t.Errorf("%s is %q, and its help says: %s", f.Name, st.Value, f.Usage)
			}
		})
	}
}
