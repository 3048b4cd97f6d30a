//go:build soak

package changes

import (
	"encoding/json"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
)

func TestSoakAdminServerOf07GrantsNothingToATeam(t *testing.T) {
	seventh := buildRelease(t, "seventh", checkOut(t, seventhReleaseCommit, "service"), "service")
	server, nc := natstest.Start(t)
	env, old := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc), meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	program := exec.CommandContext(t.Context(), filepath.Join(seventh.dir, "jetmesh"), "serve", "--roles", "admin", "--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0",
		"--outbox-name", "old", "--nats-url", server.URL(), "--database-url", old.Pool.Config().ConnString())
	program.Stderr = t.Output()
	if err := program.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = program.Wait() }) // the context has killed it
	a, err := admin.New(admin.Config{DB: env.Pool, Mesh: env.NewMesh(), Logger: env.Log, OutboxName: "new"})
	if err != nil {
		t.Fatal(err)
	}
	env.Run("admin", a.Run)
	_, token, err := a.Service.Tokens.Create(t.Context(), "mail-team", []string{"operator@mail"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	api := a.Handler("")
	ask := func(method, path string) *httptest.ResponseRecorder {
		request := httptest.NewRequest(method, "http://localhost/api/v1/admin/outbox"+path, strings.NewReader(""))
		request.Header.Set("Authorization", "Bearer "+token)
		answer := httptest.NewRecorder()
		api.ServeHTTP(answer, request)
		return answer
	}
	meshtest.Await(t, "the old server to know the token", func() bool { return ask("GET", "/me?outbox=old").Code == 200 })

	id := old.Write(meshtest.Event("mail"))[0].Row.ID
	for path, method := range map[string]string{"/events": "GET", "/events/" + id: "GET", "/events/" + id + "/skip": "POST", "/dead-letters": "GET", "/subscriptions": "GET", "/jobs": "GET"} {
		if answer := ask(method, path+"?outbox=old"); answer.Code != 403 {
			t.Errorf("%s %s: got %d %s, want 403", method, path, answer.Code, answer.Body)
		}
	}
	meshtest.Await(t, "the overview to name the old outbox as unanswered", func() bool {
		var o client.Overview
		_ = json.Unmarshal(ask("GET", "/overview?outbox=*").Body.Bytes(), &o)
		return o.State != "ok" && slices.ContainsFunc(o.Asked, func(a client.OutboxAnswer) bool { return a.Name == "old" && a.Reason == client.OutboxRefused })
	})
}
