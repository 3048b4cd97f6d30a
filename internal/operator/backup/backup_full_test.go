//go:build full

package backup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/admin/notify"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

func (f *fixture) token(name string) string {
	f.t.Helper()
	token, _, err := f.tokens.Create(f.t.Context(), name, []string{"*"}, 0)
	if err != nil {
		f.t.Fatal(err)
	}
	return token.ID
}

func (f *fixture) remove(endpoint string) {
	f.t.Helper()
	if _, err := f.endpoints.Remove(f.t.Context(), endpoint, 0); err != nil {
		f.t.Fatal(err)
	}
}

// state is active, expired or revoked.
func (f *fixture) state(token string) string {
	f.t.Helper()
	list, err := f.tokens.List(f.t.Context())
	if err != nil {
		f.t.Fatal(err)
	}
	for _, t := range list {
		if t.ID == token {
			return t.State(f.m.Now())
		}
	}
	return ""
}

// awaitCopies waits until there are copies of these documents alone.
func (f *fixture) awaitCopies(ids ...string) {
	f.t.Helper()
	slices.Sort(ids)
	meshtest.Await(f.t, fmt.Sprintf("copies of %q", ids), func() bool {
		var got []string
		err := f.Pool.QueryRow(f.t.Context(), `select coalesce(array_agg(id order by id collate "C"), '{}') from (select substr(key, strpos(key, '.') + 1) as id from mesh.admin_backup where key not like 'deleted.%') b`).Scan(&got)
		if err != nil {
			f.t.Fatal(err)
		}
		return slices.Equal(got, ids)
	})
}

// What is written and deleted in NATS alone is copied too: what was there before, what changes meanwhile, and what was deleted so
// long ago that NATS has forgotten it.
func TestWritesToNATSAloneAreCopied(t *testing.T) {
	t.Parallel()
	f := on(t, meshtest.New(t))
	token, first := f.token("console"), f.endpoint("first")
	stop := f.Run("backup", f.backup().Run)
	f.awaitCopies(token, first)
	rule, err := f.rules.Create(t.Context(), notify.Rule{Name: "on-call", Source: notify.Sources()[0], Enabled: true}, "ann")
	if err != nil {
		t.Fatal(err)
	}
	second := f.endpoint("second")
	f.awaitCopies(token, first, second, rule.ID)
	f.remove(first)
	f.awaitCopies(token, second, rule.ID)
	stop()

	f.remove(second)
	s, err := f.m.JetStream().Stream(t.Context(), "KV_mesh-webhooks")
	if err == nil {
		err = s.Purge(t.Context(), jetstream.WithPurgeSubject("$KV.mesh-webhooks.endpoint."+second)) // as the marker ends after an hour
	}
	if err != nil {
		t.Fatal(err)
	}
	if lost, err := f.backup().Lost(t.Context()); lost != 1 || err != nil {
		t.Errorf("%d documents are lost, %v; want the one that cannot have lost its marker yet", lost, err)
	}
	if _, err := f.Pool.Exec(t.Context(), `update mesh.admin_backup set saved_at = saved_at - interval '1 h'`); err != nil {
		t.Fatal(err)
	}
	if names := f.restore(f.backup()); len(names) > 0 {
		t.Errorf("what was deleted came back: %q", names)
	}
	f.Run("backup", f.backup().Run)
	f.awaitCopies(token, rule.ID)
}

// A store that is set back to an earlier state makes no revoked token good again, and loses nothing for good.
func TestStoreThatWasSetBack(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "store")
	server := natstest.Child(t, "-store", dir)
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	f := on(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	spoil := func(change func() error) {
		t.Helper()
		before := nc.Stats().Reconnects // the client may notice the loss late
		server.Kill()
		if err := errors.Join(change(), server.Restart(t.Context())); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the connection to be back", func() bool { return nc.Stats().Reconnects > before && nc.IsConnected() })
	}
	leaked, kept := f.token("leaked"), f.endpoint("kept")
	earlier := filepath.Join(t.TempDir(), "earlier")
	spoil(func() error { return os.CopyFS(earlier, os.DirFS(dir)) })
	stop := f.Run("backup", f.backup().Run)
	f.awaitCopies(leaked, kept)
	if _, err := f.tokens.Revoke(t.Context(), leaked); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the revocation to be copied", func() (revoked bool) {
		if err := f.Pool.QueryRow(t.Context(), `select bool_or(document->>'revokedAt' is not null) from mesh.admin_backup`).Scan(&revoked); err != nil {
			t.Fatal(err)
		}
		return revoked
	})
	later := f.endpoint("later")
	f.awaitCopies(leaked, kept, later)
	stop()

	spoil(func() error { return errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(earlier))) })
	if state := f.state(leaked); state != "active" {
		t.Fatalf("the store was not set back: the token is %q", state)
	}
	f.Run("backup", f.backup().Run)
	meshtest.Await(t, "the token to be revoked again", func() bool { return f.state(leaked) == "revoked" })
	f.awaitCopies(leaked, kept, later)
	if names := f.restore(f.backup()); !slices.Equal(names, []string{"later"}) {
		t.Errorf("restored %q, want only \"later\"", names)
	}
}

// A watched database calls before each write.
type watched struct {
	backup.DB
	before func()
}

func (w watched) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	w.before()
	return w.DB.Exec(ctx, sql, args...)
}

// A revocation is in the copy before it is in NATS. If it comes no further, the token is revoked in NATS all the same.
func TestRevocationIsCopiedFirst(t *testing.T) {
	t.Parallel()
	f := on(t, meshtest.New(t))
	leaked, halfway := f.token("leaked"), f.token("halfway")
	var states []string
	f.tokens.Backup = f.backup(func(cfg *backup.Config) {
		cfg.DB = watched{f.Pool, func() { states = append(states, f.state(leaked)) }}
	})
	if _, err := f.tokens.Revoke(t.Context(), leaked); err != nil || f.state(leaked) != "revoked" || len(states) == 0 || states[0] != "active" {
		t.Errorf("the token is %s and was %q when it was copied (error %v); want revoked, and active when copied", f.state(leaked), states, err)
	}

	data, _, _, err := engine.Documents{Mesh: f.m, Bucket: "mesh-admin"}.Get(t.Context(), "token."+halfway)
	if err != nil {
		t.Fatal(err)
	}
	b := f.backup()
	if err := b.Revoke(t.Context(), halfway, bytes.Replace(data, []byte("{"), []byte(`{"revokedAt":"2026-01-31T08:00:00Z",`), 1)); err != nil {
		t.Fatal(err)
	}
	f.Run("backup", b.Run)
	meshtest.Await(t, "the other token to be revoked in NATS", func() bool { return f.state(halfway) == "revoked" })
}

// Admin servers remove a state that has no endpoint, so a state must not come back before its endpoint does.
// A command that cannot reach NATS revokes only the copy, and may do so only after the server has reconnected.
func TestRevocationInPostgresReachesNATSAfterAnOutage(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		server := faketime.NATS(t, natsd.Config{})
		f := on(t, meshtest.On(t, faketime.Pool(t), server.Conn()))
		during, late := f.token("during"), f.token("late")
		f.Run("backup", f.backup().Run)
		time.Sleep(time.Minute)
		revokeCopy := func(id string) {
			data, err := f.backup().Document(t.Context(), backup.Token, id)
			if err == nil {
				err = f.backup().Revoke(t.Context(), id, bytes.Replace(data, []byte("{"), []byte(`{"revokedAt":"1999-01-31T08:00:00Z",`), 1))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		server.Stop()
		revokeCopy(during)
		time.Sleep(time.Second)
		server.Start()
		time.Sleep(20 * time.Second)
		if state := f.state(during); state != "revoked" {
			t.Errorf("the token that was revoked during the outage is %s", state)
		}
		revokeCopy(late)
		time.Sleep(20 * time.Second)
		if state := f.state(late); state != "revoked" {
			t.Errorf("the token that was revoked just after the outage is %s", state)
		}
	})
}

func TestDisabledEndpointStaysDisabledAfterARestoreWithTheWrongKey(t *testing.T) {
	t.Parallel()
	before := on(t, meshtest.New(t))
	id := before.endpoint("partner")
	subscription := endpoints.SubscriptionOf(id)
	if _, err := webhook.NewStates(before.m).Disable(t.Context(), subscription, endpoints.StateKey, "ann", "contract ended"); err != nil {
		t.Fatal(err)
	}
	stop := before.Run("backup", before.backup().Run)
	before.awaitCopies(id, subscription+"."+endpoints.StateKey)
	stop()

	f := on(t, meshtest.On(t, before.Pool, meshtest.New(t).NC)) // the same database, and an empty NATS
	states := webhook.NewStates(f.m)
	err := f.backup(func(cfg *backup.Config) { cfg.Key = keyOf("b") }).Restore(t.Context(), false, func(backup.Restored) {})
	if err != nil {
		t.Fatal(err)
	}
	if all, err := states.All(t.Context()); err != nil || len(all) > 0 {
		t.Errorf("with the wrong key: got the states %+v, %v; want none", all, err)
	}
	if names := f.restore(f.backup()); !slices.Equal(names, []string{"partner"}) {
		t.Errorf("restored %q, want only partner", names)
	}
	if st, err := states.Get(t.Context(), subscription, endpoints.StateKey); err != nil || !st.Disabled || st.Reason != "contract ended" {
		t.Errorf("got the state %+v, %v; want disabled with its reason", st, err)
	}
}

// Whoever can change the table cannot give an endpoint the secrets of another.
func TestSecretsOfAnotherRowAreRefused(t *testing.T) {
	t.Parallel()
	f := on(t, meshtest.New(t))
	first, second := f.endpoint("first"), f.endpoint("second")
	stop := f.Run("backup", f.backup().Run)
	f.awaitCopies(first, second)
	stop()
	f.lose(first)
	if _, err := f.Pool.Exec(t.Context(), `update mesh.admin_backup set sealed = (select sealed from mesh.admin_backup where key = 'endpoint.' || $2) where key = 'endpoint.' || $1`, first, second); err != nil {
		t.Fatal(err)
	}
	told := 0
	err := f.backup().Restore(t.Context(), false, func(r backup.Restored) {
		told++
		if r.ID != first || r.Err == nil || !strings.Contains(r.Err.Error(), "was changed and cannot be read") {
			t.Errorf("Restore reported %+v, want the first endpoint with an error about its changed copy", r)
		}
	})
	if _, gone := f.endpoints.Get(t.Context(), first); err != nil || told != 1 || !errors.Is(gone, endpoints.ErrNotFound) {
		t.Errorf("Restore reported %d documents (error %v) and Get returned %v; want 1 document and ErrNotFound", told, err, gone)
	}
}

// A server that may not write the table says so once, and goes on.
func TestServerWithoutRightsToTheTable(t *testing.T) {
	t.Parallel()
	f := on(t, meshtest.New(t))
	role := f.Pool.Config().ConnConfig.Database + "_reader"
	exec := func(statements ...string) {
		for _, sql := range statements {
			if _, err := f.Pool.Exec(context.Background(), sql); err != nil {
				t.Error(err)
			}
		}
	}
	exec(`create role `+role, `grant usage on schema mesh to `+role)
	t.Cleanup(func() { exec(`drop owned by `+role, `drop role `+role) })
	cfg := f.Pool.Config()
	cfg.ConnConfig.RuntimeParams["role"] = role
	reader, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	log := new(logtest.Log)
	b := f.backup(func(cfg *backup.Config) {
		cfg.DB = reader
		cfg.Logger = zerolog.New(log)
	})
	f.tokens.Backup = b
	stop := f.Run("backup", b.Run)
	defer stop()
	const said = "cannot copy tokens, rules and webhook endpoints to Postgres"
	meshtest.Await(t, "it to be said", func() bool { return log.Has(said, "permission denied for table admin_backup") })
	token := f.token("console")
	if _, err := f.tokens.Revoke(t.Context(), token); err != nil || f.state(token) != "revoked" {
		t.Errorf("after Revoke the token is %s (error %v), want revoked", f.state(token), err)
	}
	meshtest.Await(t, "another comparison", func() bool { return log.Has("compare the copies in Postgres with NATS") })
	if n := strings.Count(log.String(), said); n != 1 {
		t.Errorf("the message was logged %d times, want once", n)
	}
}
