//go:build full

package backup_test

import (
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/catalog"
)

// Tenants' endpoints would otherwise come back without the types that they may get.
func TestCatalogIsRestored(t *testing.T) {
	t.Parallel()
	f := on(t, meshtest.New(t))
	b, types := f.backup(), catalog.New(f.m)
	if err := types.Put(t.Context(), catalog.Type{Name: "order.placed", Description: "An order."}); err != nil {
		t.Fatal(err)
	}
	b.Save(t.Context(), backup.EventType, "order.placed")
	s, err := f.m.JetStream().Stream(t.Context(), "KV_mesh-webhooks")
	if err == nil {
		_, err = f.Pool.Exec(t.Context(), `update mesh.admin_backup set store = 1`)
	}
	if err == nil {
		err = s.Purge(t.Context(), jetstream.WithPurgeSubject("$KV.mesh-webhooks.type.order.placed"))
	}
	if err != nil {
		t.Fatal(err)
	}
	names := f.restore(b)
	if list, err := types.List(t.Context()); err != nil || len(list) != 1 || !slices.Equal(names, []string{"order.placed"}) {
		t.Errorf("restored %v, and the catalog has %v, error %v; want order.placed", names, list, err)
	}
}
