package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDevRefusesWrongFlags(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ flag, value, want string }{
		{"--rate", "-1", "--rate must be 0, or between 0.01 and 1000"},
		{"--rate", "1e-12", "--rate must be"},
		{"--rate", "NaN", `"--rate" flag: must be a number`},
		{"--rate", "1001", "--rate must be"},
		{"--nats-port", "-1", "--nats-port must be between"},
		{"--nats-port", "65536", "--nats-port must be between"},
		{"--nats-url", "nats://somewhere", "jetmesh serve"},
	} {
		var stderr output
		data := filepath.Join(t.TempDir(), "new")
		code := runHere(t.Context(), t, []string{"dev", "--data", data, test.flag, test.value}, &output{}, &stderr)
		if code != exitUsage || !strings.Contains(stderr.String(), test.want) {
			t.Errorf("%s %s: exit code %d, want 2 and %q: %s", test.flag, test.value, code, test.want, stderr.String())
		}
		if _, err := os.Stat(data); !os.IsNotExist(err) {
			t.Errorf("%s %s: it made its folder", test.flag, test.value)
		}
	}
}
