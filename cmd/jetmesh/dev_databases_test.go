//go:build full

package main

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/examples/orders"
	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

//test:slow
func TestDevRelaysAndShowsFurtherDatabases(t *testing.T) {
	t.Parallel()
	admin, data := "127.0.0.1:"+strconv.Itoa(freeport.Take()), clitest.PreparedDir(t)
	dev := clitest.StartDev(t, nil, "--databases", "ordering,shop", "--rate", "0", "--data", data, "--nats-port", strconv.Itoa(freeport.Take()), "--admin-listen", admin)
	if lines := strings.Split(strings.TrimSpace(dev.Stdout.String()), "\n\n"); !strings.Contains(dev.Stdout.String(), "The console is at http://"+admin+", for everybody on this machine.\nNext: ") {
		t.Errorf("the greeting ends with %q", lines[len(lines)-1])
	}
	for _, name := range []string{"ordering", "shop"} {
		url, err := exec.Command("sh", "-c", `set -a; . "$0"; set +a; printenv JETMESH_DATABASE_URL`, filepath.Join(data, name+".env")).Output()
		if err != nil {
			t.Fatal(err)
		}
		conn, err := pgx.Connect(t.Context(), strings.TrimSpace(string(url)))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(t.Context())
		e := meshtest.Event(orders.Consumer) // the example's handler refuses its type
		e.AggregateID = "from-" + name
		e.MaxAttempts = 1
		if err := pgx.BeginFunc(t.Context(), conn, func(tx pgx.Tx) error { _, err := outbox.New(nil).Write(t.Context(), tx, e); return err }); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the failure in "+name, func() bool {
			_, out, _ := runCommand(t, "events", "ls", "--status", "failed", "--outbox", name, "--admin-url", "http://"+admin)
			return strings.Contains(out, e.AggregateID)
		})
	}
	dev.Interrupt()
	for _, names := range []string{"a,a", "Shop", "postgres", "../x"} {
		if code, _, errs := runCommand(t, "dev", "--databases", names); code != exitUsage || !strings.Contains(errs, "--databases: ") {
			t.Errorf("--databases %s: exit code %d: %s", names, code, errs)
		}
	}
}

//test:slow
func TestDevOutlivesADatabaseThatIsCreatedAgain(t *testing.T) {
	t.Parallel()
	admin := "127.0.0.1:" + strconv.Itoa(freeport.Take())
	args := []string{"--databases", "billing", "--rate", "0", "--data", clitest.PreparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--admin-listen", admin}
	dev := clitest.StartDev(t, nil, args...)
	await := func(what string, holds func() bool) {
		t.Helper()
		meshtest.Await(t, what, func() bool {
			if dev.HasEnded() {
				t.Fatalf("dev has ended: %s", dev.Stderr.String())
			}
			return holds()
		})
	}
	var source string
	awaitNewOutbox := func() {
		t.Helper()
		await("a new outbox to be the only billing", func() bool {
			response, err := http.Get("http://" + admin + "/api/v1/admin/outbox/outboxes")
			if err != nil {
				return false
			}
			defer response.Body.Close()
			var list client.OutboxList
			if json.NewDecoder(response.Body).Decode(&list) != nil || len(list.Items) != 2 {
				return false
			}
			o := list.Items[0]
			if o.Name != "billing" || o.Source == source || o.Relay != client.OutboxRelayActive {
				return false
			}
			source = o.Source
			return true
		})
	}
	awaitNewOutbox()
	conn := clitest.Must(pgx.Connect(t.Context(), dev.DatabaseURL))(t)
	defer conn.Close(t.Context())
	drop := func() bool { // Postgres gives up if a session is slow to end
		_, err := conn.Exec(t.Context(), `drop database billing with (force)`)
		return err == nil
	}
	await("the drop", drop)
	clitest.Must(conn.Exec(t.Context(), `create database billing`))(t)
	await("dev to ask for the migration", func() bool { return strings.Contains(dev.Stderr.String(), "its relays wait") })
	billing := clitest.Must(url.Parse(dev.DatabaseURL))(t)
	billing.Path = "/billing"
	if err := meshtest.Migrate(t.Context(), billing.String()); err != nil {
		t.Fatal(err)
	}
	awaitNewOutbox()

	// The next start creates the database, after a restart of Postgres.
	await("the second drop", drop)
	dev.Interrupt()
	dev = clitest.StartDev(t, nil, args...)
	awaitNewOutbox()
	dev.Interrupt()
}

func TestDevDoesNotWarnOfItsExampleWhenTheGuidesTopicIsPublished(t *testing.T) {
	t.Parallel()
	admin := "127.0.0.1:" + strconv.Itoa(freeport.Take())
	dev := clitest.StartDev(t, nil, "--rate", "0", "--data", clitest.PreparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--admin-listen", admin)

	// This handler does miss the event. Its warning shows that the overview has seen the topic.
	mail := mesh.Handle(mesh.RawRoute("mail", orders.PlacedType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	wg.Go(func() {
		if err := service.Run(ctx, service.Config{NATSURL: dev.NATSURL, Subscriptions: []mesh.Subscription{mail}}); err != nil {
			t.Error(err)
		}
	})
	conn, err := pgx.Connect(ctx, dev.DatabaseURL)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if _, err := conn.Exec(ctx, `select mesh.publish($1, 'order', 'O-1', '{}')`, orders.PlacedType); err != nil {
		t.Fatal(err)
	}

	const warning = ": it gets no published events"
	var shown string
	meshtest.Await(t, "the warning about mail", func() bool {
		_, shown, _ = runCommand(t, "overview", "--admin-url", "http://"+admin)
		return strings.Contains(shown, "mail"+warning)
	})
	if strings.Contains(shown, orders.Consumer+warning) {
		t.Errorf("the overview warns of the example:\n%s", shown)
	}
	stop()
	wg.Wait()
	dev.Interrupt()
}
