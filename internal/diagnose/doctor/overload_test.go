//go:build full

package doctor_test

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func postgresPatient(t *testing.T) *patient {
	pool := pgtest.Pool(t, meshtest.Migrate)
	return &patient{Env: meshtest.WithPool(t, pool), t: t, cfg: doctor.Config{DatabaseURL: pool.Config().ConnString(), Timeout: 20 * time.Second}}
}

func TestOwnerOfALockIsNamed(t *testing.T) {
	t.Parallel()
	p := postgresPatient(t)
	for _, c := range []struct{ holds, waits, table, lock string }{
		{`lock mesh.outbox`, `select from mesh.outbox`, "outbox", "AccessExclusiveLock"},
		{`lock mesh.outbox in share mode`, ``, "outbox", "ShareLock"},
		{`select from mesh.outbox`, `begin; lock mesh.outbox; commit`, "outbox", "a lock that others wait for"},
		{`select from mesh.meta for update`, `update mesh.meta set relay_asleep = false`, "meta", "a row lock"},
	} {
		tx, err := p.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback(context.Background())
		if _, err := tx.Exec(t.Context(), `set local application_name = report; `+c.holds); err != nil {
			t.Fatal(err)
		}
		pid := tx.Conn().PgConn().PID()
		var waiter sync.WaitGroup
		if c.waits != "" {
			waiter.Go(func() { _, _ = p.Pool.Exec(t.Context(), c.waits) })
			meshtest.Await(t, "a session to wait", func() (waits bool) {
				return p.Pool.QueryRow(t.Context(), `select true from pg_locks where not granted and $1 = any(pg_blocking_pids(pid))`, pid).Scan(&waits) == nil
			})
		}
		r, by := examine(t, p.cfg)
		f := expect(t, by, "postgres.locks "+c.table, doctor.Error, `application "report") holds `+c.lock)
		if all := fmt.Sprint(r); !strings.Contains(f.Advice, fmt.Sprintf("pg_terminate_backend(%d)", pid)) || strings.Contains(all, "time limit") || strings.Contains(all, "run `jetmesh serve`") {
			t.Errorf("%s: got %s, want the advice to terminate backend %d, no timeout, and no advice to run jetmesh serve", c.holds, all, pid)
		}
		if err := tx.Rollback(t.Context()); err != nil {
			t.Fatal(err)
		}
		waiter.Wait()
	}
}

func TestTooManyClientsIsNotReportedAsAnOutage(t *testing.T) {
	t.Parallel()
	p := postgresPatient(t)
	role := "crowd_" + uuid.NewString()[:8]
	p.exec(`create role ` + role + ` login password 'p' connection limit 0`)
	u, err := url.Parse(p.cfg.DatabaseURL)
	if err != nil {
		t.Fatal(err)
	}
	u.User = url.UserPassword(role, "p")
	p.cfg.DatabaseURL = u.String()
	_, by := examine(t, p.cfg)
	if f := expect(t, by, "postgres.connection", doctor.Error, "too many"); !strings.Contains(f.Advice, "no free connection") {
		t.Errorf("got advice %q, want it to say that no connection is free", f.Advice)
	}
}

func TestFullDiskOfPostgresIsNamed(t *testing.T) {
	t.Parallel()
	p := postgresPatient(t)
	alter := func(setting string) {
		p.exec(`alter database ` + p.Pool.Config().ConnConfig.Database + ` set ` + setting)
	}
	alter(`temp_file_limit = '500kB'`) // shows that the check does write a file
	_, by := examine(t, p.cfg)
	expect(t, by, "postgres.disk", doctor.OK, "temp_file_limit")

	// A test cannot fill a disk without privileges: this function raises the same error.
	p.exec(`create function public.generate_series(int, int) returns setof int language plpgsql as $$
		begin raise disk_full using message = 'No space left on device'; end $$`)
	alter(`search_path = public, pg_catalog`)
	_, by = examine(t, p.cfg)
	expect(t, by, "postgres.disk", doctor.Error, "the disk is full")
	if f := by["relay.lease"]; !strings.Contains(f.Advice, "postgres.disk") {
		t.Errorf("got advice %q, want it to refer to postgres.disk", f.Advice)
	}
}
