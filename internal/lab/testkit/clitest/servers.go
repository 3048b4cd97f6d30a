package clitest

import (
	"context"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

// A SecuredDatabase has users with the least rights: relay will own the schema, app is a service's, watcher is doctor's.
type SecuredDatabase struct {
	t     *testing.T
	Pool  *pgxpool.Pool     // of a superuser
	users *strings.Replacer // a server knows a role's name once
}

func NewSecuredDatabase(t *testing.T) *SecuredDatabase {
	t.Helper()
	pool := pgtest.Pool(t, nil)
	name := pool.Config().ConnConfig.Database
	d := &SecuredDatabase{t, pool, strings.NewReplacer("to relay", "to relay_"+name, "to app", "to app_"+name, "to watcher", "to watcher_"+name, "from watcher", "from watcher_"+name, "for role relay", "for role relay_"+name)}
	for _, user := range []string{"relay", "app", "watcher"} {
		role := user + "_" + name
		d.Exec(`create role ` + role + ` login password 'x'`)
		t.Cleanup(func() {
			if _, err := pool.Exec(context.Background(), `drop owned by `+role+` cascade`); err != nil {
				t.Error(err)
			}
			if _, err := pool.Exec(context.Background(), `drop role `+role); err != nil {
				t.Error(err)
			}
		})
	}
	d.Exec(`grant create on database ` + name + ` to relay`)
	return d
}

func (d *SecuredDatabase) Exec(sql string) {
	d.t.Helper()
	if _, err := d.Pool.Exec(d.t.Context(), d.users.Replace(sql), pgx.QueryExecModeSimpleProtocol); err != nil {
		d.t.Fatalf("%s: %v", sql, err)
	}
}

// URL is the database's address for a user.
func (d *SecuredDatabase) URL(user string) string {
	d.t.Helper()
	u, err := url.Parse(d.Pool.Config().ConnString())
	if err != nil {
		d.t.Fatal(err)
	}
	u.User = url.UserPassword(user+"_"+d.Pool.Config().ConnConfig.Database, "x")
	return u.String()
}

func ConnectTo(t *testing.T, url string) *nats.Conn {
	t.Helper()
	nc, err := mesh.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	meshtest.Await(t, "a connection to NATS", nc.IsConnected)
	return nc
}

// MeshAt creates the streams of a mesh.
func MeshAt(t *testing.T, url string) *mesh.Mesh {
	t.Helper()
	env := meshtest.On(t, nil, ConnectTo(t, url))
	return Must(mesh.New(env.NC, mesh.Config{Logger: env.Log}))(t)
}

// Must returns a function that gives the value, or fails a test with the error.
func Must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}
