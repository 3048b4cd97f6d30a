//go:build soak && unix

package changes

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// One outbox goes through docs/operating/backups-and-server-moves.md with the tools of Postgres. A failing event waits throughout.
func TestSoakChangesOfPostgres(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	bin, err := postgres.FindBinaries()
	c.Check(err)
	tool := func(name string, args ...string) {
		t.Helper()
		execute(t, "", append([]string{filepath.Join(bin, name)}, args...)...)
	}
	start := func(dir string) *postgres.Server {
		s, err := postgres.Start(t.Context(), postgres.Config{Dir: dir, Settings: map[string]string{"wal_level": "logical", "synchronous_commit": "on"}})
		c.Check(err)
		t.Cleanup(func() { s.Stop() })
		return s
	}
	var dirs [2]string
	for i := range dirs {
		dirs[i], err = os.MkdirTemp("", "jetmesh-pgtest-")
		c.Check(err)
		t.Cleanup(func() { os.RemoveAll(dirs[i]) })
	}
	stop := func() {
		c.StopTraffic()
		c.StopRelay()
		c.WriteOne("mail", "order.created", "")
	}
	goOn := func(url string, refusal error) {
		t.Helper()
		c.Pool, err = pgxpool.New(t.Context(), url)
		c.Check(err)
		t.Cleanup(c.Pool.Close)
		if err := outbox.DefaultSchema.RefuseCopy(t.Context(), c.Pool); !errors.Is(err, refusal) {
			t.Fatalf("relays get %v, want %v", err, refusal)
		}
		if refusal != nil {
			c.Jetmesh(exitOK, "start its relay", "outbox", "adopt", "--yes")
		}
		c.StopRelay = c.StartRelay(c.Env, "")
		c.Traffic("mail")
		c.Works("mail")
	}
	c.Deploy("mail", clitest.ServiceCode{Name: "mail", Consumers: "mail"})
	c.Traffic("mail")
	c.Failing("mail")

	t.Log("a dump")
	server, dump := start(dirs[0]), filepath.Join(t.TempDir(), "dump")
	stop()
	tool("pg_dump", "-Fc", "-f", dump, c.Pool.Config().ConnString())
	tool("psql", "-c", "create database restored", server.URL("postgres"))
	tool("pg_restore", "-d", server.URL("restored"), dump)
	goOn(server.URL("restored"), outbox.ErrCopy)

	t.Log("a rename")
	stop()
	c.Pool.Close()
	tool("psql", "-c", "alter database restored rename to shop", server.URL("postgres"))
	goOn(server.URL("shop"), nil)

	t.Log("pg_upgrade")
	stop()
	c.Check(errors.Join(server.Stop(), start(dirs[1]).Stop()))
	upgradePostgres(c, bin, dirs[0], dirs[1])
	server = start(dirs[1])
	goOn(server.URL("shop"), outbox.ErrCopy)

	t.Log("logical replication")
	next := pgtest.Server(t, true)
	replica, err := pgxpool.New(t.Context(), next.URL("postgres"))
	c.Check(err)
	defer replica.Close()
	await := func(pool *pgxpool.Pool, query string, args ...any) {
		meshtest.Await(t, query, func() (is bool) { return pool.QueryRow(t.Context(), query, args...).Scan(&is) == nil && is })
	}
	tool("pg_restore", "--schema-only", "-d", next.URL("postgres"), dump)
	tool("psql", "-c", "create publication move for all tables", server.URL("shop"))
	tool("psql", "-c", "create subscription move connection '"+server.URL("shop")+"' publication move", next.URL("postgres"))
	await(replica, `select bool_and(srsubstate = 'r') from pg_subscription_rel`)
	c.Works("mail")
	stop()
	await(replica, `select count(*) = $1 from mesh.outbox`, len(c.Written))
	tool("psql", "-c", "drop subscription move", next.URL("postgres"))
	goOn(next.URL("postgres"), outbox.ErrCopy)

	t.Log("a promoted base backup")
	stop()
	// The new server cannot prove that it has the effects of events in flight.
	c.Check(c.Pool.QueryRow(t.Context(), `select array_agg(id::text) from mesh.outbox where status in ('dispatching', 'failed')`).Scan(&c.Unsure))
	standby := pgtest.Standby(t, next)
	c.Check(errors.Join(next.Kill(), standby.Promote(t.Context())))
	goOn(standby.URL("postgres"), nil)
	c.EachOnce()
}

// upgradePostgres runs pg_upgrade between the folders of two stopped servers.
func upgradePostgres(c *clitest.ChangingMesh, bin, from, to string) {
	for _, dir := range []string{from, to} { // they have different passwords; the socket lies in a private folder
		c.Check(os.WriteFile(dir+"/data/pg_hba.conf", []byte("local all all trust\nhost all all 127.0.0.1/32 scram-sha-256\n"), 0o600))
	}
	cmd := exec.CommandContext(c.T.Context(), filepath.Join(bin, "pg_upgrade"), "-U", c.Pool.Config().ConnConfig.User, "-b", bin, "-B", bin, "-d", from+"/data", "-D", to+"/data")
	cmd.Dir = from + "/data"
	if os.Getuid() == 0 {
		info, err := os.Stat(to + "/data")
		c.Check(err)
		owner := info.Sys().(*syscall.Stat_t)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: owner.Uid, Gid: owner.Gid}}
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		c.T.Fatalf("pg_upgrade: %v\n%s", err, out)
	}
	c.Check(os.Rename(from+"/password", to+"/password"))
}
