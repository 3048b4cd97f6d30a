//go:build full

package embedded_test

import (
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/embedded"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

func TestNewFolderKeepsSecretsWithNoKeyGiven(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	awaitRows := func(condition string, want int64) {
		t.Helper()
		meshtest.Await(t, "the rows where "+condition, func() bool {
			tag, err := s.Pool.Exec(t.Context(), `select from mesh.admin_backup where `+condition)
			return err == nil && tag.RowsAffected() == want
		})
	}
	const secret = "s3cr3t of the receiver"
	var e endpoints.Endpoint
	active := s.start("first", embedded.Config{}).awaitActive()
	active.operate(func(m *mesh.Mesh) (err error) {
		e.Settings = webhook.Endpoint{URL: "http://127.0.0.1/in", Secrets: []webhook.Secret{{Value: secret}}}
		e.Name = "acme"
		e.Consumers = []string{"orders"}
		e, err = endpoints.NewRegistry(m).Create(t.Context(), e, "ann")
		return err
	})
	awaitRows(`key like 'endpoint.%' and document->>'name' = 'acme'`, 1)
	moveTo := func(folder, key string) {
		t.Helper()
		active.stop()
		active = s.start(folder, embedded.Config{Admin: admin.Config{BackupKey: key}}).awaitActive()
		active.operate(func(m *mesh.Mesh) error {
			got, err := endpoints.NewRegistry(m).Get(t.Context(), e.ID)
			if err == nil && (len(got.Settings.Secrets) != 1 || got.Settings.Secrets[0].Value != secret) {
				t.Fatalf("in the folder %s the endpoint lacks its secret", folder)
			}
			return err
		})
	}
	moveTo("second", "")
	moveTo("third", meshtest.BackupKey)
	awaitRows(`bucket = 'backup'`, 0) // the given key has replaced the own one
	moveTo("fourth", meshtest.BackupKey)
}
