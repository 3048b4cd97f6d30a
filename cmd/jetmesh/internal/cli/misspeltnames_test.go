//go:build full

package cli

import (
	"context"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
)

func TestMisspeltAggregateIsNamedButASimilarTopicIsNot(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	m, _, _ := in.relay()
	subscriber := func(consumer, eventType string) mesh.Subscription {
		route := mesh.Topic[[]byte]{Type: eventType, Codec: mesh.Raw}.Subscriber(consumer, mesh.FromOldest)
		return mesh.Handle(route, func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	}
	service := in.roles.As(in.Env, mesh.RoleHandler)
	handlers, _ := service.Handle(subscriber("mail", "user.clocked"), subscriber("billing", "invoice.sent"),
		subscriber("search", "user.blocked"), subscriber("search", "user.unblocked"))
	if err := engine.Of(handlers).WaitStarted(ctx); err != nil {
		t.Fatal(err)
	}
	must(in.Pool.Exec(ctx, `select mesh.publish('user.blocked', 'user', '42', '{}')`))(t)
	meshtest.Await(t, "the report", func() bool {
		list, err := topics.Operator{Mesh: m}.List(ctx)
		return err == nil && len(list.Topics) == 4 && list.Topics[1].Published == 1
	})

	in.expect(exitOK, `nothing was found of "users" "42": events with that id have the aggregate type user`, "erase", "users", "42", "--yes")
	in.expect(exitOK, `"warnings"`, "erase", "user", "43", "--yes", "-o", "json")

	in.expect(exitOK, "user.clocked mail oldest 0 0 live", "topics", "ls")
}
