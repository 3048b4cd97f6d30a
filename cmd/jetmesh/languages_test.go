//go:build full

package main

import (
	"bufio"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/tooltest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// The steps of docs/reference/languages.md.
func TestExamplesInOtherLanguagesWriteAndHandleEvents(t *testing.T) {
	t.Parallel()
	t.Run("python", func(t *testing.T) {
		tooltest.Install(t, "examples.sh", "python")
		python := "/usr/bin/python3" // Debian's packages are for this one
		if exec.Command(python, "-c", "import psycopg").Run() != nil {
			python = "python3"
		}
		tooltest.Need(t, "Python with psycopg", python, "-c", "import psycopg")
		testExampleShop(t, python, "../../examples/python/shop.py")
	})
	t.Run("node", func(t *testing.T) {
		tooltest.Install(t, "examples.sh", "node")
		tooltest.Need(t, "Node with the package pg", "node", "-e", "require.resolve('pg', {paths: ['../../examples/node']})")
		testExampleShop(t, "node", "../../examples/node/shop.mjs")
	})
}

func testExampleShop(t *testing.T, interpreter, script string) {
	t.Parallel()
	roles, pool := prepare(t)
	env, database := meshtest.WithPool(t, pool), pool.Config().ConnString()
	adminAddress, port := "127.0.0.1:"+strconv.Itoa(freeport.Take()), strconv.Itoa(freeport.Take())
	o := clitest.Operator{T: t, Path: clitest.Program(t), Env: []string{"JETMESH_ADMIN_URL=http://" + adminAddress, "JETMESH_NATS_URL=" + roles.URL(mesh.RoleAdmin)}}
	o.Env = append(o.Env, "JETMESH_TOKEN="+strings.TrimSpace(o.Expect(exitOK, "", "", "token", "create", "--name", "test", "--permission", "*")))
	clitest.StartServe(t, database, roles.URL(mesh.RoleRelay), "--roles", "relay,webhook,admin", "--admin-listen", adminAddress, "--backup-key", meshtest.BackupKey,
		"--admin-nats-url", roles.URL(mesh.RoleAdmin), "--webhook-nats-url", roles.URL(mesh.RoleWebhook), "--webhook-ssrf-allowed-hosts", "127.0.0.1")
	meshtest.Await(t, "the admin API", func() bool { code, _, _ := o.Run("", "webhooks", "ls"); return code == exitOK })
	url := "http://127.0.0.1:" + port
	secret := clitest.SecretIn(t, o.Expect(exitOK, "", "", "webhooks", "create", "--owner", "billing", "--url", url))

	shop := clitest.Operator{T: t, Path: interpreter, Env: []string{"JETMESH_DATABASE_URL=" + database, "WEBHOOK_SECRET=" + secret}}
	server := exec.CommandContext(t.Context(), interpreter, script, "serve", port)
	server.Env = append(os.Environ(), shop.Env...)
	server.Stderr = logtest.Tail(t)
	out, err := server.StdoutPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatalf("the example did not start; has scripts/examples.sh run? %v", err)
	}
	order := func(id, cents string) string {
		return strings.TrimSpace(shop.Expect(0, "", "", script, "order", id, cents))
	}
	alter := func(change string) {
		if _, err := pool.Exec(t.Context(), `alter table shop_invoice `+change); err != nil {
			t.Fatal(err)
		}
	}

	alter(`add constraint closed check (false)`)
	id := order("A-1", "1200")
	meshtest.Await(t, "a failed attempt", func() bool { row, _ := env.Row(id); return row.RetryCount > 0 })
	alter(`drop constraint closed`)
	env.AwaitStatus(id, outbox.StatusDispatched)
	if again := order("A-1", "1200"); again != id {
		t.Errorf("the same order wrote the events %s and %s", id, again)
	}
	if row := env.AwaitStatus(order("A-2", "0"), outbox.StatusFailed); row.NextRetryAt != nil || !strings.Contains(row.ErrorMessage, "cents must be positive") {
		t.Errorf("want a dead letter: %+v", row)
	}
	shop.Expect(1, "", "holds U+0020", script, "order", "A 3", "5")

	request, err := http.NewRequestWithContext(t.Context(), "POST", url, strings.NewReader(`{"order":"A-4","cents":1}`))
	if err != nil {
		t.Fatal(err)
	}
	request.Close = true
	request.Header = http.Header{"Webhook-Id": {id}, "Webhook-Event-Type": {"order.placed"},
		webhook.HeaderTimestamp: {strconv.FormatInt(time.Now().Unix(), 10)}, webhook.HeaderSignature: {"v1," + strings.Repeat("A", 43) + "="}}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	if answer.StatusCode != http.StatusUnauthorized {
		t.Errorf("a wrong signature is answered %s", answer.Status)
	}

	var orders, invoices string
	err = pool.QueryRow(t.Context(), `select (select string_agg(id, ' ' order by id) from shop_order), (select string_agg(i::text, ' ') from shop_invoice i)`).Scan(&orders, &invoices)
	if err != nil || orders != "A-1 A-2" || invoices != "(A-1,1200)" {
		t.Errorf("orders %s, invoices %s: %v", orders, invoices, err)
	}
}
