//go:build full

package notify_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"mime/quotedprintable"
	netmail "net/mail"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin"
	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tier"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func adminServer(db *pgxpool.Pool, m *mesh.Mesh, smtp string, c *clock) *admin.Admin {
	a := must(admin.New(admin.Config{DB: db, Mesh: m, ConsoleURL: console, Logger: *m.Logger(),
		Notify: notify.Config{SMTP: notify.SMTP{Address: smtp, TLS: notify.TLSNone, From: "mesh@example.com"}}}))
	c.drive(a.Service.Notifier)
	return a
}

func init() { tier.RegisterChildMain(maybeAdminMain) }

// maybeAdminMain makes the test binary an admin server. Each line of stdin sets its clock and starts a survey.
func maybeAdminMain() {
	servers := strings.Fields(os.Getenv("NOTIFY_TEST_SERVERS"))
	if len(servers) == 0 {
		return
	}
	ctx, c := context.Background(), new(clock)
	a := adminServer(must(pgxpool.New(ctx, servers[0])), must(mesh.New(must(mesh.Connect(servers[1])), mesh.Config{})), servers[2], c)
	go a.Run(ctx)
	for {
		var ahead int64
		if _, err := fmt.Scanln(&ahead); err != nil {
			os.Exit(0)
		}
		c.ahead.Store(ahead)
		for tries := 0; a.Service.Notifier.Survey(ctx) != nil; tries++ {
			time.Sleep(100 * time.Millisecond)
			if tries == 600 {
				os.Exit(1)
			}
		}
		fmt.Println("surveyed")
	}
}

func TestOutageOfAnHourMakesFourMails(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	m, box, c := meshOn(t, nc), newMailbox(t), new(clock)
	survivor := adminServer(env.Pool, m, box.address, c)
	env.Run("admin", survivor.Run)
	n := survivor.Service.Notifier
	create(t, n, notify.Rule{Name: "on-call", Source: notify.SourceAll, Receivers: []notify.Receiver{mail("ops@example.com")}})

	victim := exec.Command(must(os.Executable()))
	victim.Env = append(os.Environ(), "NOTIFY_TEST_SERVERS="+env.Pool.Config().ConnString()+" "+server.URL()+" "+box.address)
	ask, answers := must(victim.StdinPipe()), bufio.NewScanner(must(victim.StdoutPipe()))
	must(0, victim.Start())
	kill := func() { _ = victim.Process.Kill(); _ = victim.Wait() }
	t.Cleanup(kill)
	pass := func(d time.Duration) { // both survey at the same time
		fmt.Fprintln(ask, c.skip(d))
		again(t, n.Survey)
		if victim.ProcessState == nil && !answers.Scan() {
			t.Fatal("the second admin server has ended")
		}
		calm(t, m, n)
	}

	var back atomic.Bool
	env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		switch {
		case back.Load():
			return nil
		case c.ahead.Load() > int64(20*time.Minute):
			return errors.New("smtp: i/o timeout")
		}
		return errors.New("smtp: connection refused")
	}))
	env.Relay(outbox.RelayConfig{})
	var written []operator.Target
	for step := range 10 {
		events := make([]mesh.Event, 500)
		for i := range events {
			events[i] = meshtest.Event("mail")
			events[i].Type = []string{"receipt.requested", "password.reset"}[i%2]
			events[i].MaxRetries = mesh.NoRetries
		}
		for _, w := range env.Write(events...) {
			written = append(written, operator.Target{ID: w.Row.ID})
		}
		env.AwaitCount(outbox.StatusFailed, len(written))
		pass(6 * time.Minute)
		if step == 5 {
			kill()
		}
	}
	back.Store(true)
	for range 24 { // the operator sleeps for four hours
		pass(10 * time.Minute)
	}
	for _, done := range survivor.Service.Operator.ReplayMany(t.Context(), written, operator.Action{By: "operator"}) {
		must(0, done.Err)
	}
	env.AwaitCount(outbox.StatusDispatched, len(written))
	for range 4 {
		pass(time.Hour)
	}

	var subjects, bodies []string
	for _, sent := range box.about("") {
		msg := must(netmail.ReadMessage(strings.NewReader(sent.text)))
		subjects = append(subjects, msg.Header.Get("Subject"))
		bodies = append(bodies, string(must(io.ReadAll(quotedprintable.NewReader(msg.Body)))))
	}
	t.Log(strings.Join(bodies, "\n"))
	const want = `[jetmesh] 500 events exhausted in mail
[jetmesh] Worse: 5,000 events exhausted in mail
[jetmesh] Still open: 5,000 events exhausted in mail
[jetmesh] Resolved: mail has no exhausted events`
	if got := strings.Join(subjects, "\n"); got != want {
		t.Fatalf("the operator got:\n%s", got)
	}
	contains(t, bodies[0], "250 events of type password.reset", "Since: ", "Sample: order O-1: smtp: connection refused", console+"/failures?fingerprint=", "jetmesh events replay")
	contains(t, bodies[1], "i/o timeout")
	if id := anyUUID.FindString(strings.Join(bodies, "")); id != "" {
		t.Errorf("a mail holds the id %s", id)
	}
}
