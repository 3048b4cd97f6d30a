//go:build full

package overdue_test

import (
	"fmt"
	"os"
	"testing"

	"jetmesh/internal/diagnose/overdue"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return pgtest.Run(m) })) }

func TestScheduledPublishesCountAsOverdue(t *testing.T) {
	t.Parallel()
	tx, err := pgtest.Pool(t, meshtest.Migrate).Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(t.Context())
	for _, step := range []struct{ sql, want string }{
		{`select mesh.publish('recent', 'a', '1', '{}', not_before => now())`, ""},
		{`select mesh.publish('late', 'a', '1', '{}', not_before => now() - interval '1 hour')`, `1 late for ""`},
		{`select mesh.schedule(now() - interval '2 hours', 'mail', 'written', 'a', '1', '{}')`, `2 written for "mail"`},
		{`select mesh.publish('oldest', 'a', '1', '{}', not_before => now() - interval '3 hours')`, `3 oldest for ""`},
		{`drop table mesh.topic_scheduled`, `1 written for "mail"`},
	} {
		if _, err := tx.Exec(t.Context(), step.sql); err != nil {
			t.Fatal(err)
		}
		groups, err := overdue.Find(t.Context(), tx, outbox.DefaultSchema)
		got := ""
		for _, g := range groups {
			got += fmt.Sprintf("%d %s for %q", g.Count, g.Type, g.Consumer)
		}
		if err != nil || got != step.want {
			t.Fatalf("after %s: got %s, %v; want %s", step.sql, got, err, step.want)
		}
	}
}
