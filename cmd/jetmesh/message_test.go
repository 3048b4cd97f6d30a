package main

import (
	"encoding/json"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
)

// silent is the address of a server that takes connections and never says a word.
func silent(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

// A command ends, and says why, whether a server hangs or is not there.
func TestServersThatDoNotAnswerAreNotWaitedForForEver(t *testing.T) {
	t.Parallel()
	hangs, away := silent(t), strings.TrimPrefix(nobody(t), "http://")
	for _, c := range []struct {
		line string
		code int
		want []string
	}{
		{"migrate status --database-url postgres://u:s3cret@" + hangs + "/db", exitFailure, []string{hangs, "JETMESH_DATABASE_URL"}},
		{"migrate status --database-url postgres://u:s3cret@" + away + "/db", exitFailure, []string{away, "connection refused", "JETMESH_DATABASE_URL"}},
		{"serve --database-url postgres://u:s3cret@" + hangs + "/db --nats-url nats://" + hangs, exitFailure, []string{hangs, "JETMESH_DATABASE_URL"}},
		{"topology apply --nats-url nats://u:s3cret@" + hangs, exitFailure, []string{"JETMESH_NATS_URL"}},
		{"topology apply --nats-url nats://u:s3cret@" + away, exitFailure, []string{away, "connection refused", "JETMESH_NATS_URL"}},
		{"subs ls --nats-url nats://u:s3cret@" + away, operate.ExitUnreachable, []string{away, "connection refused", "(unavailable)"}},
	} {
		t.Run(c.line[:strings.Index(c.line, " -")], func(t *testing.T) {
			t.Parallel()
			code, out, errs := runCommand(t, strings.Fields(c.line)...)
			if code != c.code || out != "" || strings.Contains(errs, "s3cret") || slices.ContainsFunc(c.want, func(w string) bool { return !strings.Contains(errs, w) }) {
				t.Errorf("%s: exit code %d, want %d with %q and no secret: %s%s", c.line, code, c.code, c.want, out, errs)
			}
			if said := errs[strings.Index(errs, "jetmesh: "):]; strings.Count(said, "\n") != 1 || strings.Count(said, "connection refused") > 1 {
				t.Errorf("%s says it more than once: %s", c.line, said)
			}
		})
	}
}

// NATS and the admin API give the same code for the same thing.
func TestSubscriptionsAreMissedWithTheSameCodeByNATS(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	meshtest.On(t, nil, nc)
	code, _, errs := runCommand(t, "subs", "show", "nobody", "-o", "json", "--nats-url", server.URL())
	var p client.Problem
	if err := json.Unmarshal([]byte(errs), &p); err != nil || code != operate.ExitNotFound || p.Code != "not_found" || p.Status != 404 {
		t.Errorf("want exit code 3 and a not_found problem in JSON, got exit code %d, %v: %s", code, err, errs)
	}
}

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

// A server with too little room for the streams says so, and what to change.
func TestTopologyThatHasNoRoom(t *testing.T) {
	t.Parallel()
	server := natstest.Run(t, natsd.Config{MaxStore: 1 << 30})
	code, out, errs := runCommand(t, "topology", "apply", "--nats-url", server.URL())
	if code != exitFailure || !strings.HasPrefix(out, "failed   MESH_EVENTS") || !strings.Contains(out, "max_file_store") {
		t.Errorf("want exit code 1 and advice about max_file_store for MESH_EVENTS, got exit code %d: %s%s", code, out, errs)
	}
}
