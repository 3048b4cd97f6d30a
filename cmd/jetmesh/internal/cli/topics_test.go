package cli

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestTopicsCommands(t *testing.T) {
	t.Parallel()
	in, ctx := newInstallation(t), t.Context()
	in.expect(exitOK, "no consumer subscribes", "topics", "ls")
	m, _, stopRelay := in.relay()
	if _, err := in.Pool.Exec(ctx, `select mesh.publish('order.placed', 'order', 'O-1', '{}')`); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the report", func() bool {
		list, err := topics.Operator{Mesh: m}.List(ctx)
		return err == nil && len(list.Topics) == 1
	})
	in.expect(exitOK, "7d none", "topics", "ls")
	in.expect(exitUsage, "--from has no default", "topics", "subscribe", "loyalty", "order.placed")
	in.expect(exitUsage, "--from must be oldest", "topics", "subscribe", "loyalty", "order.placed", "--from", "first")
	in.expect(operate.ExitNotFound, "does not subscribe", "topics", "unsubscribe", "loyalty", "order.placed")
	in.expect(exitOK, "from the oldest event No subscription owns", "topics", "subscribe", "loyalty", "order.placed", "--from", "oldest")
	in.expect(exitOK, "jetmesh topics rebuild loyalty", "topics", "subscribe", "loyalty", "order.placed", "--from", "now")
	in.expect(exitOK, "order.placed loyalty oldest", "topics", "ls")
	in.expect(exitOK, "0 no owner", "topics", "ls")
	in.expect(operate.ExitConflict, "has no handler", "topics", "rebuild", "loyalty", "--from", "oldest")

	_, stopHandler := in.roles.As(in.Env, mesh.RoleHandler).Handle(mesh.Handle(mesh.RawRoute("loyalty", "order.placed"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	in.AwaitCount(outbox.StatusDispatched, 1)
	in.expect(exitOK, "2. jetmesh subs resume loyalty", "topics", "rebuild", "loyalty", "--from", "oldest")
	in.expect(exitOK, `"run": 1, "done": true`, "topics", "rebuild", "loyalty", "--from", "oldest", "-o", "json")
	in.expect(operate.ExitConflict, "without outbox.OnReset", "topics", "rebuild", "loyalty", "--from", "oldest", "--reset")
	in.expect(operate.ExitConflict, "no reset of loyalty waits", "topics", "rebuild", "loyalty", "--cancel")
	in.expect(exitOK, "is now forever", "topics", "retain", "order.placed", "forever")
	in.expect(exitUsage, "at least 1m", "topics", "retain", "order.placed", "0")
	stopRelay()
	stopHandler()
	in.expect(operate.ExitPartial, "stays paused. To continue", "topics", "rebuild", "loyalty", "--from", "now", "--wait", "1ms")
	in.expect(exitOK, "jetmesh topics unsubscribe loyalty order.placed", "subs", "rm", "loyalty", "--yes", "--force")
	in.expect(exitOK, "loyalty is unsubscribed", "topics", "unsubscribe", "loyalty", "order.placed")
	in.expect(exitOK, "Warning: it subscribed until", "topics", "subscribe", "loyalty", "order.placed", "--from", "oldest")
	in.expect(exitOK, "fax subscribes", "topics", "subscribe", "fax", "order.placed", "--from", "1h")
	in.expect(exitOK, "fax is unsubscribed from 1 type", "subs", "give-up", "fax", "--yes")

	var got []string
	entries := streamread.Source{JS: m.JetStream(), Stream: m.Names.AuditStream(), Subject: m.Names.AuditSubject("*", "*")}
	err := entries.ReadLog(ctx, 1, math.MaxUint64, func(msg *streamread.Message) {
		var e client.AuditEntry
		if json.Unmarshal(msg.Data, &e) == nil && e.Target == "loyalty" {
			got = append(got, e.Action+" "+string(e.Outcome))
		}
	})
	for _, want := range []string{"subscribeToTopic ok", "unsubscribeFromTopic refused", "unsubscribeFromTopic ok", "rebuildSubscriber ok"} {
		if !slices.Contains(got, want) {
			t.Errorf("the audit log has %q (error %v), want %q", got, err, want)
		}
	}
}

func TestTopologyCopyCarriesSubscribers(t *testing.T) {
	t.Parallel()
	from, to := meshtest.StartRolesWith(t, clitest.CopyRights).URL(mesh.RoleAdmin), meshtest.StartRolesWith(t, clitest.CopyRights).URL(mesh.RoleAdmin)
	must(topics.Operator{Mesh: clitest.MeshAt(t, from)}.Subscribe(t.Context(), "loyalty", "order.placed", mesh.FromOldest))(t)
	clitest.ExpectCopy(t, exitOK, "", from, to)
	list := must(topics.Operator{Mesh: clitest.MeshAt(t, to)}.List(t.Context()))(t)
	if len(list.Topics) != 1 || len(list.Topics[0].Subscribers) != 1 {
		t.Errorf("got %+v, want one topic with one subscriber", list)
	}
}
