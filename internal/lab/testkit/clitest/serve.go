package clitest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
)

// A Monitored is a `jetmesh serve` that listens.
type Monitored struct {
	T    *testing.T
	Cmd  *exec.Cmd
	Base string
}

func (m *Monitored) Get(path string) (int, string) {
	m.T.Helper()
	client := http.Client{Timeout: meshtest.Patience, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.Get(m.Base + path)
	if err != nil {
		m.T.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		m.T.Fatal(err)
	}
	return answer.StatusCode, string(body)
}

func (m *Monitored) Await(path string, status int, parts ...string) {
	m.T.Helper()
	var code int
	var body string
	defer func() {
		if m.T.Failed() {
			m.T.Logf("it answers %d: %s", code, body)
		}
	}()
	meshtest.Await(m.T, fmt.Sprintf("GET %s to be %d with %q", path, status, parts), func() bool {
		code, body = m.Get(path)
		for _, part := range parts {
			if !strings.Contains(body, part) {
				return false
			}
		}
		return code == status
	})
}

// ServeHere runs serve in this process until the test ends, and waits until its roles have started.
func ServeHere(t *testing.T, env *meshtest.Env, args ...string) *Monitored {
	t.Helper()
	var out logtest.Log
	env.Run("serve", func(ctx context.Context) error {
		if code := RunHere(ctx, t, append([]string{"serve", "--listen", "127.0.0.1:0"}, args...), &out, &out); code != 0 {
			return fmt.Errorf("exit code %d: %s", code, out.String())
		}
		return nil
	})
	meshtest.Await(t, "serve to start", func() bool { return t.Failed() || strings.Contains(out.String(), "serve: ready") })
	if t.Failed() {
		t.FailNow()
	}
	return &Monitored{T: t, Base: regexp.MustCompile(`(http://\S+)/metrics`).FindStringSubmatch(out.String())[1]}
}
