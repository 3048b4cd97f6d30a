//go:build full

package cli

import (
	"context"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestRetainAsksByTheRelaysOwnDefault(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		setting, age time.Duration
		code         int
		text         string
	}{
		"shorter": {day, 2 * day, exitUsage, "Purge expired events permanently?"},
		"longer":  {30 * day, 10 * day, exitOK, "is now default"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in, ctx := newInstallation(t), t.Context()
			must(in.Pool.Exec(ctx, `select mesh.publish('order.placed', 'order', 'O-1', '{}')`))(t)
			must(in.Pool.Exec(ctx, `insert into mesh.topic (event_type, keep_forever) values ('order.placed', true)`))(t)
			must(in.Pool.Exec(ctx, `update mesh.topic_event set position = 1, ordinal = 1, numbered_at = $1`, time.Now().Add(-c.age)))(t)
			in.roles.As(in.Env, mesh.RoleRelay).Relay(outbox.RelayConfig{TopicRetention: c.setting})
			m := must(mesh.New(in.NC, mesh.Config{Logger: in.Log}))(t)
			meshtest.Await(t, "the report", func() bool {
				list, err := topics.Operator{Mesh: m}.List(ctx)
				return err == nil && len(list.Topics) == 1 && list.Topics[0].Kept == 1
			})
			in.expect(c.code, c.text, "topics", "retain", "order.placed", "default")
		})
	}
}

func TestRetainNamesTheSubscriberThatDeclaresMore(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	topic := mesh.Topic[int]{Type: "order.placed", AggregateType: "order", Retention: mesh.Forever}
	m, _ := in.roles.As(in.Env, mesh.RoleHandler).Handle(mesh.Handle(topic.Subscriber("loyalty", mesh.FromOldest), func(context.Context, mesh.Delivery[int]) error { return nil }))
	if err := engine.Of(m).WaitStarted(t.Context()); err != nil {
		t.Fatal(err)
	}
	op := topics.Operator{Mesh: must(mesh.New(in.NC, mesh.Config{Logger: in.Log}))(t)}
	meshtest.Await(t, "the subscriber", func() bool {
		list, err := op.List(t.Context())
		return err == nil && len(list.Topics) == 1
	})
	in.expect(exitUsage, "365d", "topics", "retain", "order.placed", "1y")
	in.expect(exitOK, "subscriber loyalty declares the retention forever", "topics", "retain", "order.placed", "30d")
}
