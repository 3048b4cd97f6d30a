//go:build full

package backup_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

const newURL = "https://hooks.example.com/new"

// A rollback is a mesh whose NATS store is back at a state before these documents were deleted or changed.
type rollback struct {
	*fixture
	gone, moved, goneRule, renamedRule string
}

func rolledBack(t *testing.T, change ...func(*backup.Config)) *rollback {
	t.Helper()
	dir, earlier := filepath.Join(t.TempDir(), "store"), filepath.Join(t.TempDir(), "earlier")
	server := natstest.Child(t, "-store", dir)
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	f := &rollback{fixture: on(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))}
	restart := func(meanwhile func() error) {
		t.Helper()
		before := nc.Stats().Reconnects
		server.Kill()
		f.must(nil, errors.Join(meanwhile(), server.Restart(t.Context())))
		meshtest.Await(t, "the connection to be back", func() bool { return nc.Stats().Reconnects > before && nc.IsConnected() })
	}
	rule := func(name string) notify.Rule {
		t.Helper()
		return notify.Rule{Name: name, Source: notify.Sources()[0], Enabled: true}
	}
	goneRule, err := f.rules.Create(t.Context(), rule("gone rule"), "ann")
	f.must(nil, err)
	renamed, err := f.rules.Create(t.Context(), rule("old name"), "ann")
	f.must(nil, err)
	f.goneRule = goneRule.ID
	f.renamedRule = renamed.ID
	f.gone = f.endpoint("gone")
	f.moved = f.endpoint("moved")
	f.must(webhook.NewStates(f.m).Disable(t.Context(), endpoints.SubscriptionOf(f.moved), endpoints.StateKey, "ann", "moving"))
	f.must(webhook.NewStates(f.m).Enable(t.Context(), endpoints.SubscriptionOf(f.moved), endpoints.StateKey, "ann", "moved"))
	restart(func() error { return os.CopyFS(earlier, os.DirFS(dir)) })

	f.remove(f.gone)
	f.move(newURL)
	f.must(f.rules.Remove(t.Context(), f.goneRule, 0))
	renamed.Name = "new name"
	f.must(f.rules.Update(t.Context(), renamed, "ann"))
	b := f.backup(change...)
	b.Save(t.Context(), backup.Endpoint, f.gone)
	b.Save(t.Context(), backup.Endpoint, f.moved)
	b.Save(t.Context(), backup.Rule, f.goneRule)
	b.Save(t.Context(), backup.Rule, f.renamedRule)
	restart(func() error { return errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(earlier))) })
	if f.url() == newURL {
		t.Fatal("the store was not set back")
	}
	for range 5 { // the buckets use the lost revisions again
		f.remove(f.endpoint("other"))
	}
	return f
}

func (f *rollback) must(_ any, err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *rollback) move(url string) {
	f.t.Helper()
	e, err := f.endpoints.Get(f.t.Context(), f.moved)
	f.must(nil, err)
	e.Settings.URL = url
	f.must(f.endpoints.Update(f.t.Context(), e, "ann"))
}

func (f *rollback) url() string {
	f.t.Helper()
	e, err := f.endpoints.Get(f.t.Context(), f.moved)
	f.must(nil, err)
	return e.Settings.URL
}

// caughtUp reports whether NATS has the changes again that need no secrets.
func (f *rollback) caughtUp() bool {
	f.t.Helper()
	rules, err := f.rules.List(f.t.Context())
	f.must(nil, err)
	_, err = f.endpoints.Get(f.t.Context(), f.gone)
	return errors.Is(err, endpoints.ErrNotFound) && len(rules) == 1 && rules[0].Name == "new name"
}

func (f *rollback) lost(b *backup.Backup) int {
	f.t.Helper()
	n, err := b.Lost(f.t.Context())
	f.must(nil, err)
	return n
}

func TestRollbackOfNATSUndoesNoChange(t *testing.T) {
	t.Parallel()
	f := rolledBack(t)
	f.Run("backup", f.backup().Run)
	meshtest.Await(t, "the changes to be made again", func() bool { return f.caughtUp() && f.url() == newURL })
	if n := f.lost(f.backup()); n != 0 {
		t.Errorf("%d documents count as lost, want none", n)
	}
}

func TestRestoreRepeatsChangesAfterARollback(t *testing.T) {
	t.Parallel()
	f := rolledBack(t)
	if n := f.lost(f.backup()); n != 4 {
		t.Errorf("%d documents count as lost, want 4", n)
	}
	if names := f.restore(f.backup()); len(names) != 4 || !f.caughtUp() || f.url() != newURL {
		t.Errorf("restored %q, and the URL is %s; want all four changes", names, f.url())
	}
	if names := f.restore(f.backup()); len(names) > 0 {
		t.Errorf("restored %q again", names)
	}
}

func TestChangeAfterARollbackStands(t *testing.T) {
	t.Parallel()
	f := rolledBack(t)
	const latest = "https://hooks.example.com/latest"
	f.move(latest)
	f.restore(f.backup())
	if !f.caughtUp() || f.url() != latest {
		t.Errorf("the URL is %s, want %s and the other changes", f.url(), latest)
	}
}

func TestRolledBackSecretsWithoutAKeyCountAsLost(t *testing.T) {
	t.Parallel()
	noKey := func(cfg *backup.Config) { cfg.Key = "" }
	f := rolledBack(t, noKey)
	b := f.backup(noKey)
	stop := f.Run("backup", b.Run)
	meshtest.Await(t, "only the moved endpoint to count as lost", func() bool { return f.caughtUp() && f.lost(b) == 1 })
	stop()
	names := f.restore(b)
	st, err := webhook.NewStates(f.m).Get(t.Context(), endpoints.SubscriptionOf(f.moved), endpoints.StateKey)
	if !slices.Equal(names, []string{"moved"}) || err != nil || !st.Disabled {
		t.Errorf("restored %q with the state %+v, %v; want only moved, disabled", names, st, err)
	}
}
