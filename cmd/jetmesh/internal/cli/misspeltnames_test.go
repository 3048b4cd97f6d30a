//go:build full

package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/internal/testkit/logtest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox/topics"
)

func TestMisspeltTopicAndAggregateAreNamed(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	m, _, _ := in.relay()
	subscriber := func(consumer, eventType string) mesh.Subscription {
		route := mesh.Topic[[]byte]{Type: eventType, Codec: mesh.Raw}.Subscriber(consumer, mesh.FromOldest)
		return mesh.Handle(route, func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	}
	var log logtest.Log
	service := *in.roles.As(in.Env, mesh.RoleHandler)
	service.Log = zerolog.New(&log)
	handlers, _ := service.Handle(subscriber("mail", "user.blokced"), subscriber("billing", "invoice.sent"),
		subscriber("search", "user.blocked"), subscriber("search", "user.unblocked"))
	if err := handlers.WaitStarted(ctx); err != nil {
		t.Fatal(err)
	}
	must(in.Pool.Exec(ctx, `select mesh.publish('user.blocked', 'user', '42', '{}')`))(t)
	meshtest.Await(t, "the report", func() bool {
		list, err := topics.Operator{Mesh: m}.List(ctx)
		return err == nil && len(list.Topics) == 4 && list.Topics[1].Published == 1
	})

	in.expect(exitOK, `nothing was found of "users" "42": events with that id have the aggregate type user`, "erase", "users", "42", "--yes")
	in.expect(exitOK, `"warnings"`, "erase", "user", "43", "--yes", "-o", "json")

	const warning = "mail subscribes to user.blokced, which no outbox has published; did you mean user.blocked?"
	in.expect(exitOK, warning, "topics", "ls")
	in.expect(exitOK, "0 unknown type", "topics", "ls")
	in.expect(exitOK, `"warnings": [ "Warning: `+warning+`" ]`, "topics", "ls", "-o", "json")
	meshtest.Await(t, "the process's warning", func() bool { return log.Has("check its spelling", "user.blokced") })
	if n := strings.Count(log.String(), "check its spelling"); n != 1 {
		t.Errorf("got %d warnings, want 1:\n%s", n, log.String())
	}
}
