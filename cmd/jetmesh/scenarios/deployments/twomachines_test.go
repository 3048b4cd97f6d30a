//go:build full

package deployments

import (
	"bufio"
	"crypto/rand"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tooltest"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A machine is a network namespace.
type machine struct {
	t       *testing.T
	name    string
	address string
}

// machines makes two that are connected by a cable.
func machines(t *testing.T) (a, b machine) {
	t.Helper()
	if _, err := exec.LookPath("ip"); err != nil || os.Getuid() != 0 {
		t.Skip("network namespaces need root and the program ip")
	}
	ip := func(args ...string) {
		t.Helper()
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", strings.Join(args, " "), err, out)
		}
	}
	id := strings.ToLower(rand.Text()[:8])
	a = machine{t, "jetmesh-" + id + "-a", "10.213.0.1"}
	b = machine{t, "jetmesh-" + id + "-b", "10.213.0.2"}
	for _, m := range []machine{a, b} {
		if out, err := exec.Command("ip", "netns", "add", m.name).CombinedOutput(); err != nil {
			t.Skipf("this system allows no network namespace: %v: %s", err, out) // as for root in a container
		}
		t.Cleanup(func() { exec.Command("ip", "netns", "delete", m.name).Run() }) // its end of the cable goes with it
	}
	ip("-n", a.name, "link", "add", "cable", "type", "veth", "peer", "name", "cable", "netns", b.name)
	for _, m := range []machine{a, b} {
		ip("-n", m.name, "address", "add", m.address+"/24", "dev", "cable")
		ip("-n", m.name, "link", "set", "cable", "up")
		ip("-n", m.name, "link", "set", "lo", "up")
	}
	return a, b
}

// bySocket is a way to a database, from machines too, by a Unix socket.
func bySocket(t *testing.T, database *pgx.ConnConfig) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "jetmesh-") // a socket's path is short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	l, err := net.Listen("unix", filepath.Join(dir, ".s.PGSQL.5432"))
	if err != nil {
		t.Fatal(err)
	}
	var passing sync.WaitGroup
	t.Cleanup(func() { l.Close(); passing.Wait() })
	passing.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", net.JoinHostPort(database.Host, strconv.Itoa(int(database.Port))))
			if err != nil {
				client.Close()
				continue
			}
			for _, way := range [][2]net.Conn{{client, server}, {server, client}} {
				passing.Go(func() { io.Copy(way[0], way[1]); way[0].Close(); way[1].Close() })
			}
		}
	})
	u := url.URL{Scheme: "postgres", User: url.UserPassword(database.User, database.Password), Path: "/" + database.Database,
		RawQuery: url.Values{"host": {dir}, "port": {"5432"}}.Encode()}
	return u.String()
}

func (m machine) command(env []string, args ...string) *exec.Cmd {
	cmd := exec.Command("ip", append([]string{"netns", "exec", m.name}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = logtest.Tail(m.t)
	return cmd
}

func (m machine) run(env []string, args ...string) string {
	m.t.Helper()
	out, err := m.command(env, args...).Output()
	if err != nil {
		m.t.Fatalf("%s: %v: %s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// start returns when the program prints a line with a word.
func (m machine) start(env []string, until string, args ...string) {
	m.t.Helper()
	cmd := m.command(env, args...)
	out, err := cmd.StdoutPipe()
	if err != nil {
		m.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), until) {
			return
		}
	}
	m.t.Fatalf("%s ended before it said %q", args[0], until)
}

// NATS on one machine, jetmesh on the other, which has a copy of the keys it needs: the steps of `jetmesh topology server --help`.
func TestNATSOnAMachineOfItsOwn(t *testing.T) {
	t.Parallel()
	a, b := machines(t)
	jetmesh := clitest.Program(t)
	server, err := tooltest.Build(".", "github.com/nats-io/nats-server/v2", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "nats")
	printed := a.run(nil, jetmesh, "topology", "server", "--host", a.address, dir)
	if !strings.Contains(printed, "nats-server -c "+dir+"/nats.conf") {
		t.Errorf("it prints %s", printed)
	}
	cmd := a.command(nil, server, "-c", dir+"/nats.conf")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })

	keys := t.TempDir()
	for _, name := range []string{"ca.pem", "admin.nk", "relay.nk", "handler.nk"} {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		clitest.WriteFile(t, filepath.Join(keys, name), data)
	}
	pool := pgtest.Pool(t, meshtest.Migrate)
	env := []string{"JETMESH_NATS_URL=tls://" + a.address + ":4222", "JETMESH_NATS_KEYS=" + keys, "JETMESH_DATABASE_URL=" + bySocket(t, pool.Config().ConnConfig)}
	b.run(env, jetmesh, "topology", "apply")
	b.start(env, "ready", jetmesh, "serve")
	var written command.Enqueued
	err = pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) (err error) {
		written, err = command.Write(t.Context(), outbox.New(nil), tx, command.Command{Consumer: "payment", Type: "payment.refund", AggregateType: "order", AggregateID: "O-1", Payload: []byte("{}")})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	meshtest.WithPool(t, pool).AwaitStatus(written.Command.ID, outbox.StatusDispatched)
}
