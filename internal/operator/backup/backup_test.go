package backup_test

import (
	"bytes"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/admin"
	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

func keyOf(letter string) string {
	return base64.StdEncoding.EncodeToString(bytes.Repeat([]byte(letter), 32))
}

// A fixture is a mesh that people configure in NATS alone.
type fixture struct {
	*meshtest.Env
	t         *testing.T
	m         *mesh.Mesh
	tokens    *admin.Tokens
	rules     notify.Rules
	endpoints endpoints.Registry
}

func on(t *testing.T, env *meshtest.Env) *fixture {
	t.Helper()
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	return &fixture{env, t, m, admin.NewTokens(m, env.Log), notify.NewRules(m), endpoints.NewRegistry(m)}
}

func (f *fixture) backup(change ...func(*backup.Config)) *backup.Backup {
	f.t.Helper()
	cfg := backup.Config{DB: f.Pool, Schema: "mesh", Mesh: f.m, Key: keyOf("a"), Logger: f.Log}
	for _, c := range change {
		c(&cfg)
	}
	b, err := backup.New(cfg)
	if err != nil {
		f.t.Fatal(err)
	}
	return b
}

func (f *fixture) endpoint(name string) string {
	f.t.Helper()
	e, err := f.endpoints.Create(f.t.Context(), endpoints.Endpoint{
		Name: name, Settings: webhook.Endpoint{URL: "https://hooks.example.com/s3cr3t", Secrets: []webhook.Secret{{Value: "s3cr3t of " + name}}},
	}, "ann")
	if err != nil {
		f.t.Fatal(err)
	}
	return e.ID
}

// lose has the store lose endpoints that have a copy.
func (f *fixture) lose(endpoints ...string) {
	f.t.Helper()
	s, err := f.m.JetStream().Stream(f.t.Context(), "KV_mesh-webhooks")
	for _, id := range endpoints {
		if err == nil {
			_, err = f.Pool.Exec(f.t.Context(), `update mesh.admin_backup set store = 1 where key = 'endpoint.' || $1`, id) // a former one
		}
		if err == nil {
			err = s.Purge(f.t.Context(), jetstream.WithPurgeSubject("$KV.mesh-webhooks.endpoint."+id))
		}
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

// restore returns the names of what came back.
func (f *fixture) restore(b *backup.Backup) (names []string) {
	f.t.Helper()
	err := b.Restore(f.t.Context(), false, func(r backup.Restored) {
		if r.Err != nil {
			f.t.Errorf("restore %s %s: %v, want no error", r.Kind, r.Name, r.Err)
		}
		names = append(names, r.Name)
	})
	if err != nil {
		f.t.Fatal(err)
	}
	return names
}

// With another key everything is encrypted anew, but what NATS has lost: that needs the key that it was encrypted with.
func TestNewKeyReencryptsAllButLostDocuments(t *testing.T) {
	t.Parallel()
	f := on(t, meshtest.New(t))
	const bad = "bm90IGEga2V5"
	wrong := (*mesh.FieldError)(nil)
	if _, err := backup.New(backup.Config{Key: bad}); !errors.As(err, &wrong) || wrong.Field != "backupKey" || !strings.Contains(err.Error(), "openssl rand -base64 32") || strings.Contains(err.Error(), bad) {
		t.Errorf("New with a 9-byte key: %v, want a backupKey error that explains how to make a key and does not quote it", err)
	}
	kept, lost := f.endpoint("kept"), f.endpoint("lost")
	sealed := func(id string) (by string) {
		t.Helper()
		if err := f.Pool.QueryRow(t.Context(), `select coalesce(max(sealed_by), '') from mesh.admin_backup where key = 'endpoint.' || $1`, id).Scan(&by); err != nil {
			t.Fatal(err)
		}
		return by
	}
	stop := f.Run("backup", f.backup().Run)
	meshtest.Await(t, "both to be encrypted", func() bool { return sealed(kept) != "" && sealed(lost) != "" })
	stop()
	f.lose(lost)
	first, log := sealed(lost), new(logtest.Log)
	f.Run("backup", f.backup(func(cfg *backup.Config) {
		cfg.Key = keyOf("b")
		cfg.Logger = zerolog.New(log)
	}).Run)
	meshtest.Await(t, "one to be encrypted anew", func() bool { return sealed(kept) != first })
	if sealed(lost) != first || !log.Has("give all admin servers the same key") {
		t.Errorf("the lost one is encrypted anew, or nobody is told: %s", log)
	}
	for key, want := range map[string]string{keyOf("b"): "encrypted with another key: give the admin server's key", "": "there is no key: give the admin server's"} {
		err := f.backup(func(cfg *backup.Config) { cfg.Key = key }).Restore(t.Context(), false, func(r backup.Restored) {
			if r.ID != lost || r.Err == nil || !strings.Contains(r.Err.Error(), want) {
				t.Errorf("%+v, want %q", r, want)
			}
		})
		if err != nil {
			t.Error(err)
		}
	}
	if names := f.restore(f.backup()); !slices.Equal(names, []string{"lost"}) {
		t.Errorf("restored %q, want only \"lost\"", names)
	}
	if e, err := f.endpoints.Get(t.Context(), lost); err != nil || e.Settings.Secrets[0].Value != "s3cr3t of lost" {
		t.Errorf("the restored endpoint lacks its secret (error %v)", err)
	}
}
