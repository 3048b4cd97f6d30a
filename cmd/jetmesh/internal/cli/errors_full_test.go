//go:build full

package cli

import (
	"encoding/json"
	"net"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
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

// A server with too little room for the streams says so, and what to change.
func TestTopologyThatHasNoRoom(t *testing.T) {
	t.Parallel()
	server := natstest.Run(t, natsd.Config{MaxStore: 1 << 30})
	code, out, errs := runCommand(t, "topology", "apply", "--nats-url", server.URL())
	if code != exitFailure || !strings.HasPrefix(out, "failed   MESH_EVENTS") || !strings.Contains(out, "max_file_store") {
		t.Errorf("want exit code 1 and advice about max_file_store for MESH_EVENTS, got exit code %d: %s%s", code, out, errs)
	}
}
