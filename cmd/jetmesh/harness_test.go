package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"jetmesh/admin/client"
	"jetmesh/internal/testkit/logtest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
)

// output is what a process wrote so far.
type output = logtest.Log

// These types are what `show` prints as JSON: the API's answer, and its ETag.
type (
	commandDocument struct {
		client.CommandDetail
		ETag string `json:"etag"`
	}
	ruleDocument struct {
		client.NotificationRule
		ETag string `json:"etag"`
	}
	eventDocument struct {
		client.EventDetail
		ETag string `json:"etag"`
	}
)

// A securedDatabase has users with the least rights: relay will own the schema, app is a service's, watcher is doctor's.
type securedDatabase struct {
	t     *testing.T
	pool  *pgxpool.Pool     // of a superuser
	users *strings.Replacer // a server knows a role's name once
}

func newSecuredDatabase(t *testing.T) *securedDatabase {
	t.Helper()
	pool := pgtest.Pool(t, nil)
	name := pool.Config().ConnConfig.Database
	d := &securedDatabase{t, pool, strings.NewReplacer("to relay", "to relay_"+name, "to app", "to app_"+name, "to watcher", "to watcher_"+name, "from watcher", "from watcher_"+name, "for role relay", "for role relay_"+name)}
	for _, user := range []string{"relay", "app", "watcher"} {
		role := user + "_" + name
		d.exec(`create role ` + role + ` login password 'x'`)
		t.Cleanup(func() {
			if _, err := pool.Exec(context.Background(), `drop owned by `+role+` cascade`); err != nil {
				t.Error(err)
			}
			if _, err := pool.Exec(context.Background(), `drop role `+role); err != nil {
				t.Error(err)
			}
		})
	}
	d.exec(`grant create on database ` + name + ` to relay`)
	return d
}

func (d *securedDatabase) exec(sql string) {
	d.t.Helper()
	if _, err := d.pool.Exec(d.t.Context(), d.users.Replace(sql), pgx.QueryExecModeSimpleProtocol); err != nil {
		d.t.Fatalf("%s: %v", sql, err)
	}
}

// url is the database's address for a user.
func (d *securedDatabase) url(user string) string {
	d.t.Helper()
	u, err := url.Parse(d.pool.Config().ConnString())
	if err != nil {
		d.t.Fatal(err)
	}
	u.User = url.UserPassword(user+"_"+d.pool.Config().ConnConfig.Database, "x")
	return u.String()
}

// A monitored is a `jetmesh serve` that listens.
type monitored struct {
	t    *testing.T
	cmd  *exec.Cmd
	base string
}

func (m *monitored) get(path string) (int, string) {
	m.t.Helper()
	client := http.Client{Timeout: meshtest.Patience, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.Get(m.base + path)
	if err != nil {
		m.t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		m.t.Fatal(err)
	}
	return answer.StatusCode, string(body)
}

func (m *monitored) await(path string, status int, parts ...string) {
	m.t.Helper()
	var code int
	var body string
	defer func() {
		if m.t.Failed() {
			m.t.Logf("it answers %d: %s", code, body)
		}
	}()
	meshtest.Await(m.t, fmt.Sprintf("GET %s to be %d with %q", path, status, parts), func() bool {
		code, body = m.get(path)
		for _, part := range parts {
			if !strings.Contains(body, part) {
				return false
			}
		}
		return code == status
	})
}

// An authority signs certificates for 127.0.0.1 and writes them to files.
type authority struct {
	t    *testing.T
	dir  string
	name string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T, dir, name string) *authority {
	a := &authority{t: t, dir: dir, name: name}
	a.cert, a.key = a.sign(name, &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	return a
}

func (a *authority) sign(name string, template *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	template.SerialNumber = big.NewInt(time.Now().UnixNano())
	template.Subject = pkix.Name{CommonName: name}
	template.NotBefore = time.Now().Add(-time.Hour)
	template.NotAfter = time.Now().Add(24 * time.Hour)
	parent, signer := a.cert, a.key
	if parent == nil {
		parent = template
		signer = key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	if err != nil {
		a.t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		a.t.Fatal(err)
	}
	write(a.t, filepath.Join(a.dir, name+".pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	write(a.t, filepath.Join(a.dir, name+"-key.pem"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}))
	return cert, key
}

func write(t *testing.T, file string, data []byte) {
	t.Helper()
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// newSeed writes the seed of a new user to <dir>/<name>.nk and returns its public key.
func newSeed(t *testing.T, dir, name string) string {
	t.Helper()
	pair, err := nkeys.CreateUser()
	if err != nil {
		t.Fatal(err)
	}
	seed, err := pair.Seed()
	if err != nil {
		t.Fatal(err)
	}
	public, err := pair.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, name+".nk"), seed)
	return public
}

func expectCopy(t *testing.T, code int, want, from, to string, args ...string) {
	t.Helper()
	got, out, errs := runCommand(t, append([]string{"topology", "copy", "--nats-url", from, "--to-nats-url", to}, args...)...)
	if got != code || !strings.Contains(strings.Join(strings.Fields(out+errs), " "), want) {
		t.Fatalf("exit code %d, want %d and %q:\n%s%s", got, code, want, out, errs)
	}
}

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func connectTo(t *testing.T, url string) *nats.Conn {
	t.Helper()
	nc, err := mesh.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	meshtest.Await(t, "a connection to NATS", nc.IsConnected)
	return nc
}

// meshAt creates the streams of a mesh.
func meshAt(t *testing.T, url string) *mesh.Mesh {
	t.Helper()
	env := meshtest.On(t, nil, connectTo(t, url))
	return must(mesh.New(env.NC, mesh.Config{Logger: env.Log}))(t)
}

// copyRights are the subjects that `jetmesh topology copy` asks the operator to allow.
const copyRights = `"$JS.SNAPSHOT.>", "$JS.API.STREAM.SNAPSHOT.*", "$JS.API.STREAM.RESTORE.*"`
