package cli

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

// operatedMesh is a mesh with an admin server, and the command line that asks it.
type operatedMesh struct {
	*meshtest.Env
	t     *testing.T
	url   string
	admin *admin.Admin
}

func operated(t *testing.T, change ...func(*admin.Config)) *operatedMesh {
	return operatedOn(t, meshtest.New(t), change...)
}

func operatedOn(t *testing.T, env *meshtest.Env, change ...func(*admin.Config)) *operatedMesh {
	t.Helper()
	o := &operatedMesh{Env: env, t: t}
	m, err := mesh.New(o.NC, mesh.Config{Logger: o.Log})
	if err != nil {
		t.Fatal(err)
	}
	cfg := admin.Config{DB: o.Pool, Mesh: m, BackupKey: meshtest.BackupKey, Logger: o.Log}
	// The default timeouts are too short for a busy machine.
	cfg.RequestTimeout = 25 * time.Second
	cfg.OutboxTimeout = 20 * time.Second
	cfg.Webhooks.Resolver = meshtest.NoNames{}
	for _, c := range change {
		c(&cfg)
	}
	if o.admin, err = admin.New(cfg); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o.url = "http://" + l.Addr().String()
	o.Run("admin", o.admin.Run)
	o.Run("admin API", func(ctx context.Context) error { return o.admin.Serve(ctx, l) })
	meshtest.Await(t, "the admin server to be ready", func() bool {
		resp, err := http.Get(o.url + "/readyz")
		if err != nil {
			return false
		}
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	setVariable(t, "JETMESH_ADMIN_URL", o.url)
	setVariable(t, "JETMESH_TOKEN", o.token("*"))
	return o
}

func (o *operatedMesh) token(permissions ...string) string {
	o.t.Helper()
	_, text, err := o.admin.Service.Tokens.Create(o.t.Context(), "ann", permissions, 0)
	if err != nil {
		o.t.Fatal(err)
	}
	return text
}

// expect runs a command that answers with given words.
func (o *operatedMesh) expect(wantCode int, wantOut, wantErr, line string, more ...string) string {
	o.t.Helper()
	code, out, errs := runCommand(o.t, append(strings.Fields(line), more...)...)
	if code != wantCode || !strings.Contains(out, wantOut) || !strings.Contains(errs, wantErr) {
		o.t.Fatalf("jetmesh %s %q: code %d, stdout %q, stderr %q, want %d, %q, %q", line, more, code, out, errs, wantCode, wantOut, wantErr)
	}
	if strings.Contains(out+errs, "\x1b") {
		o.t.Fatalf("jetmesh %s shows control characters: %q %q", line, out, errs)
	}
	return out
}

// await runs a command until its answer says so: lists are as fresh as what they are read from.
func (o *operatedMesh) await(word, line string) {
	o.t.Helper()
	var out string
	defer func() {
		if !strings.Contains(out, word) {
			o.t.Logf("it says:\n%s", out)
		}
	}()
	meshtest.Await(o.t, line+" to say "+word, func() bool {
		_, out, _ = runCommand(o.t, strings.Fields(line)...)
		return strings.Contains(out, word)
	})
}

// awaitCompletion waits until the shell's completions after line begin with want. Completion prints nothing if the server is slow.
func (o *operatedMesh) awaitCompletion(want, line string) {
	o.t.Helper()
	meshtest.Await(o.t, line+" to be completed with "+want, func() bool {
		code, out, _ := runCommand(o.t, append(strings.Fields("__complete "+line), "")...)
		return code == exitOK && strings.HasPrefix(out, want)
	})
}

// answers decodes what a command prints with -o json, document after document. Fields that T has not are an error.
func answers[T any](o *operatedMesh, wantCode int, line string, more ...string) (all []T) {
	o.t.Helper()
	code, out, errs := runCommand(o.t, append(append(strings.Fields(line), more...), "-o", "json")...)
	if code != wantCode {
		o.t.Fatalf("jetmesh %s %q: code %d, stdout %q, stderr %q", line, more, code, out, errs)
	}
	return documents[T](o.t, out)
}

// problems decodes what a command that fails prints on stderr with -o json.
func (o *operatedMesh) problems(wantCode int, line string, more ...string) []problemDocument {
	o.t.Helper()
	code, _, errs := runCommand(o.t, append(append(strings.Fields(line), more...), "-o", "json")...)
	if code != wantCode {
		o.t.Fatalf("jetmesh %s %q: code %d, stderr %q", line, more, code, errs)
	}
	return documents[problemDocument](o.t, errs)
}

func documents[T any](t *testing.T, text string) (all []T) {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	for {
		var v T
		err := decoder.Decode(&v)
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatalf("want JSON documents with known fields, got %v: %s", err, text)
		}
		all = append(all, v)
	}
}

type problemDocument struct {
	client.Problem
	Target string `json:"target"`
	Advice string `json:"advice"`
}
