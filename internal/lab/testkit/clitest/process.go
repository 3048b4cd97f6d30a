//go:build full

package clitest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/tooltest"
	"jetmesh/internal/obs/version"
)

// Program builds jetmesh, and returns its path.
func Program(t *testing.T) string { return Build(t, buildJetmesh) }

// StartServe starts `jetmesh serve` as a process, which is killed when the test ends, and returns what it prints.
func StartServe(t *testing.T, databaseURL, natsURL string, args ...string) (*exec.Cmd, *bufio.Reader) {
	t.Helper()
	cmd := exec.Command(Program(t), append([]string{"serve"}, args...)...)
	cmd.Env = append(os.Environ(), "JETMESH_DATABASE_URL="+databaseURL, "JETMESH_NATS_URL="+natsURL)
	cmd.Stderr = logtest.Tail(t)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	return cmd, bufio.NewReader(out)
}

// Each program is built once for a test binary.
var (
	buildJetmesh = sync.OnceValues(func() (string, error) { return goBuild("cmd/jetmesh") })
	BuildShop    = sync.OnceValues(func() (string, error) { return goBuild("examples/checkout") })
	BuildHello   = sync.OnceValues(func() (string, error) { return goBuild("examples/hello") })
)

// Build returns a program's path, or fails the test.
func Build(t *testing.T, once func() (string, error)) string {
	t.Helper()
	path, err := once()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func goBuild(pkg string) (string, error) {
	dir, err := programs()
	if err != nil {
		return "", err
	}
	return tooltest.Build(".", version.Module+"/"+pkg, dir)
}

// CleanEnv is this process's environment without settings. Main has given it a state folder of its own.
func CleanEnv() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "JETMESH_") || strings.HasPrefix(v, "DATABASE_URL=")
	})
}

// ServeMonitored is like [StartServe], and waits until the metrics are served.
func ServeMonitored(t *testing.T, databaseURL, natsURL string, args ...string) *Monitored {
	t.Helper()
	cmd, out := StartServe(t, databaseURL, natsURL, append(args, "--log-level", "error", "--listen", "127.0.0.1:0")...)
	line, err := out.ReadString('\n')
	base, ok := strings.CutPrefix(strings.TrimSpace(line), "jetmesh serve: metrics at ")
	if err != nil || !ok {
		t.Fatalf("it says %q, %v", line, err)
	}
	return &Monitored{t, cmd, strings.TrimSuffix(base, "/metrics")}
}

// Operator runs the real program against one server.
type Operator struct {
	T    *testing.T
	Path string
	Env  []string
}

func (o Operator) Run(stdin string, args ...string) (code int, stdout, stderr string) {
	o.T.Helper()
	cmd := exec.CommandContext(o.T.Context(), o.Path, args...)
	cmd.Env = append(os.Environ(), o.Env...)
	cmd.Stdin = strings.NewReader(stdin)
	var out, errs bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &errs
	err := cmd.Run()
	if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) {
		o.T.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// Expect runs a command that answers with given words.
func (o Operator) Expect(wantCode int, wantOut, wantErr string, args ...string) string {
	o.T.Helper()
	code, out, errs := o.Run("", args...)
	if code != wantCode || !strings.Contains(out, wantOut) || !strings.Contains(errs, wantErr) {
		o.T.Errorf("jetmesh %v: code %d, stdout %q, stderr %q, want %d, %q, %q", args, code, out, errs, wantCode, wantOut, wantErr)
	}
	return out
}

func (o Operator) State(name string) (s meshtype.SubscriptionState) {
	o.T.Helper()
	if err := json.Unmarshal([]byte(o.Expect(0, "{", "", "subs", "show", name, "-o", "json")), &s); err != nil {
		o.T.Fatal(err)
	}
	return s
}
