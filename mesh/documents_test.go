//go:build full

package mesh_test

import (
	"errors"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
)

func TestGetOfADocumentIsOneRequest(t *testing.T) {
	t.Parallel()
	m := start(t).mesh(mesh.Config{})
	get := func() {
		t.Helper()
		if _, _, _, err := (engine.Documents{Mesh: m, Bucket: m.Names.AdminBucket()}).Get(t.Context(), "key"); err != nil {
			t.Fatal(err)
		}
	}
	get()
	before := m.Conn().Stats().OutMsgs
	for range 10 {
		get()
	}
	if sent := m.Conn().Stats().OutMsgs - before; sent != 10 {
		t.Errorf("10 reads took %d requests", sent)
	}
}

func TestDocumentsTTLWithoutAUnitIsRefused(t *testing.T) {
	t.Parallel()
	m := start(t).mesh(mesh.Config{})
	_, err := engine.Documents{Mesh: m, Bucket: m.Names.AdminBucket()}.Put(t.Context(), "key", []byte("1"), 0, 3600)
	if !errors.As(err, new(*mesh.FieldError)) {
		t.Errorf("got %v, want a FieldError", err)
	}
}
