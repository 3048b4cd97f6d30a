package cli

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestBenchNamesEveryWrongFlag(t *testing.T) {
	t.Parallel()
	for args, want := range map[string][]string{
		"--events 999 --payload 1 --rate 0 --seconds 0 -o xml":          {"--output", "--events", "--payload", "--rate", "--seconds"},
		"--events 1000001 --payload 1000001":                            {"--events", "--payload"},
		"--events 100000 --payload 1000000":                             {"--payload 1000000 do not fit"},
		"--nats-url nats://127.0.0.1:1":                                 {"--nats-url"},
		"--phases raw,fast --concurrency 0 --round-trip 1s":             {`not "fast"`, "--concurrency", "--round-trip"},
		"--shared-buffers 64 --database-url postgres://127.0.0.1:1/app": {"--shared-buffers"},
		"--events many": {"--events"},
		"--silence 11m": {"--silence"},
		"quick":         {"quick"},
	} {
		var stdout, stderr bytes.Buffer
		code := runHere(t.Context(), t, append([]string{"bench"}, strings.Fields(args)...), &stdout, &stderr)
		unnamed := slices.DeleteFunc(slices.Clone(want), func(flag string) bool { return strings.Contains(stderr.String(), flag) })
		if code != exitUsage || len(unnamed) > 0 || stdout.Len() > 0 {
			t.Errorf("bench %s: exit code %d, unnamed %q: %s", args, code, unnamed, stderr.String())
		}
	}
}
