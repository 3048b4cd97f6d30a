//go:build full

package main

import (
	"context"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

//test:slow
func TestDevBooksOrdersAndKeepsThemOverARestart(t *testing.T) {
	t.Parallel()
	data, port := clitest.DataDir(t), strconv.Itoa(freeport.Take())
	first := clitest.StartDev(t, nil, "--data", data, "--nats-port", port, "--rate", "50")
	if u, err := url.Parse(first.NATSURL); err != nil || u.Host != "127.0.0.1:"+port || u.User.Username() != "handler" {
		t.Errorf("NATS is at %s", first.NATSURL)
	}
	if u, err := url.Parse(first.OperatorURL); err != nil || u.User.Username() != "admin" {
		t.Errorf("operators get %s; want the user admin", first.OperatorURL)
	}
	if got := first.Stderr.String(); strings.Contains(got, "Plaintext") || strings.Contains(got, "jetmesh starts") {
		t.Errorf("a first start logs %s; want no info lines and no warning about passwords", got)
	}
	meshtest.Await(t, "orders to be booked", func() bool { return first.Ask(`select count(*) from orders.bookings`) >= 20 })
	meshtest.Await(t, "a line of figures", func() bool { return strings.Contains(first.Stdout.String(), "\nplaced ") })
	first.Interrupt()

	// What was placed stands in the last line, and in the database after the restart.
	last := regexp.MustCompile(`(?m)^placed (\d+)  sent (\d+)  booked (\d+)  pending (\d+)  failed (\d+)  p50 .*\n\z`).
		FindStringSubmatch(first.Stdout.String())
	if last == nil {
		t.Fatalf("no figures at the end of %s", first.Stdout.String())
	}
	placed, err := strconv.ParseInt(last[1], 10, 64)
	if err != nil || placed < 20 || last[5] != "0" {
		t.Errorf("it ended with %q", last[0])
	}

	second := clitest.StartDev(t, nil, "--data", data, "--nats-port", port, "--rate", "0", "--log-level", "info")
	if second.DatabaseURL != first.DatabaseURL {
		t.Errorf("the database is at another URL after a restart")
	}
	if second.NATSURL != first.NATSURL {
		t.Errorf("NATS is at another URL after a restart")
	}
	if n := second.Ask(`select count(*) from orders.orders`); n != placed {
		t.Errorf("%d orders after the restart, %d were placed before", n, placed)
	}
	meshtest.Await(t, "every order to be booked", func() bool { return second.Ask(`select count(*) from orders.bookings`) == placed })
	meshtest.Await(t, "every event to be settled", func() bool {
		return second.Ask(`select count(*) from mesh.outbox where status = 'dispatched'`) == placed
	})
	if n := messages(t, second.NATSURL); n != uint64(placed) {
		t.Errorf("%d messages in the events stream, want %d: each order's, once", n, placed)
	}
	second.Interrupt()
	if got := second.Stderr.String(); !strings.Contains(got, " INF jetmesh starts ") {
		t.Errorf("with --log-level info it logs %s; want the start in plain text", got)
	}
	checkSecrets(t, first)
	checkSecrets(t, second)
}

// checkSecrets: the password is printed for the user, and logged nowhere.
func checkSecrets(t *testing.T, c *clitest.Dev) {
	t.Helper()
	for _, printed := range []string{c.DatabaseURL, c.NATSURL} {
		u, err := url.Parse(printed)
		if err != nil {
			t.Fatal(err)
		}
		password, _ := u.User.Password()
		if len(password) < 16 || strings.Contains(c.Stderr.String(), password) {
			t.Errorf("password of %d characters; in the log: %t", len(password), strings.Contains(c.Stderr.String(), password))
		}
	}
}

func messages(t *testing.T, url string) uint64 {
	t.Helper()
	nc, err := mesh.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.Stream(t.Context(), "MESH_EVENTS")
	if err != nil {
		t.Fatal(err)
	}
	return stream.CachedInfo().State.Msgs
}

//test:slow
func TestDevKeepsOthersOutAndServesOtherPrograms(t *testing.T) {
	t.Parallel()
	data, port := clitest.PreparedDir(t), strconv.Itoa(freeport.Take())
	dev := clitest.StartDev(t, nil, "--data", data, "--nats-port", port, "--rate", "0")

	second := clitest.LaunchDev(t, nil, "--data", data, "--nats-port", strconv.Itoa(freeport.Take()))
	second.Wait(exitFailure)
	if got := second.Stderr.String(); !strings.Contains(got, "another `jetmesh dev` is running in "+data) || !strings.Contains(got, "--data") {
		t.Errorf("on a folder in use it says %s", got)
	}

	other := clitest.LaunchDev(t, nil, "--data", clitest.DataDir(t), "--nats-port", port)
	other.Wait(exitFailure)
	if got := other.Stderr.String(); !strings.Contains(got, port) || !strings.Contains(got, "--nats-port") {
		t.Errorf("on a port that is taken it says %s", got)
	}

	for range 2 {
		for _, example := range []struct {
			path, says string
		}{
			{clitest.Build(t, clitest.BuildHello), `^hello, world\n$`},
			{clitest.Build(t, clitest.BuildShop), `^bob: refused: the card was declined\ncleo: refused: no carrier goes to that address\nada: placed, receipt \d+\nshipping 2 tea\n$`},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
			defer cancel()
			cmd := exec.CommandContext(ctx, example.path)
			cmd.Env = append(clitest.CleanEnv(), "JETMESH_DATABASE_URL="+dev.DatabaseURL, "JETMESH_NATS_URL="+dev.NATSURL)
			if out, err := cmd.CombinedOutput(); err != nil || !regexp.MustCompile(example.says).Match(out) {
				t.Errorf("%s: %v, it says %q", filepath.Base(example.path), err, out)
			}
		}
	}
	dev.Interrupt()
}

func TestDevOnAGivenDatabaseLeavesItRunning(t *testing.T) {
	t.Parallel()
	given := pgtest.URL(t, nil)
	data := clitest.DataDir(t)
	dev := clitest.StartDev(t, []string{"JETMESH_DATABASE_URL=" + given}, "--data", data, "--nats-port", strconv.Itoa(freeport.Take()), "--rate", "50")
	if dev.DatabaseURL != "" || strings.Contains(dev.Stdout.String(), given) {
		t.Errorf("it prints the URL it was given: %s", dev.Stdout.String())
	}
	dev.DatabaseURL = given
	meshtest.Await(t, "orders to be booked", func() bool { return dev.Ask(`select count(*) from orders.bookings`) >= 5 })
	dev.Interrupt()
	if n := dev.Ask(`select count(*) from orders.orders`); n < 5 {
		t.Errorf("want at least 5, got %d orders", n)
	}
	if _, err := os.Stat(filepath.Join(data, "postgres")); !os.IsNotExist(err) {
		t.Errorf("a private Postgres was made (%v)", err)
	}
}

func TestDevIgnoresTheDomainOfAnotherServer(t *testing.T) {
	t.Parallel()
	clitest.StartDev(t, []string{"JETMESH_NATS_DOMAIN=hub"}, "--data", clitest.PreparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--rate", "0", "--admin-listen", "127.0.0.1:0")
}
