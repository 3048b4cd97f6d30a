//go:build full

package main

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
)

// The admin API answers whoever looks for what is wrong, also if it starts while both servers are away. Then it works with them.
func TestAdminStartsWithoutItsServers(t *testing.T) {
	t.Parallel()
	pg, ns := meshtest.NewPostgres(t), natstest.Child(t)
	databaseURL, natsURL := pg.URL("postgres"), ns.URL()
	if err := pg.Stop(); err != nil {
		t.Fatal(err)
	}
	ns.Kill()
	address := "127.0.0.1:" + strconv.Itoa(freeport.Take())
	ctx, end := context.WithCancel(t.Context())
	defer end()
	var stdout, stderr output
	ended := make(chan int, 1)
	go func() {
		ended <- runHere(ctx, t, []string{"serve", "--roles", "relay,admin", "--database-url", databaseURL, "--nats-url", natsURL, "--admin-listen", address}, &stdout, &stderr)
	}()
	ask := func(path string) (status int, body string) {
		resp, err := http.Get("http://" + address + path)
		if err != nil {
			return 0, ""
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(text)
	}
	meshtest.Await(t, "the API to answer", func() bool { status, _ := ask("/livez"); return status == 200 || len(ended) > 0 })
	if status, body := ask("/readyz"); status != 503 || !strings.Contains(body, "NATS is not connected") || !strings.Contains(body, "the database does not answer") {
		t.Errorf("want 503 that names both NATS and the database, got %d %s%s", status, body, stderr.String())
	}
	if err := pg.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := ns.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "both roles to work", func() bool { return strings.Contains(stdout.String(), "jetmesh serve: ready") || len(ended) > 0 })
	meshtest.Await(t, "the API to be ready", func() bool { status, _ := ask("/readyz"); return status == 200 || len(ended) > 0 })
	end()
	if code := <-ended; code != exitOK {
		t.Errorf("want exit code 0, got exit code %d: %s", code, stderr.String())
	}
}
