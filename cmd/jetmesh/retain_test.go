//go:build full

package main

import (
	"testing"
	"time"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/topics"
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
