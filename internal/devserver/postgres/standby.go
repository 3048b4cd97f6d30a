package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
)

// Standby starts a hot standby of the server in the new folder cfg.Dir. It replicates asynchronously until
// [Server.Promote].
func (s *Server) Standby(ctx context.Context, cfg Config) (*Server, error) {
	if err := s.copyTo(ctx, cfg.Dir); err != nil {
		return nil, fmt.Errorf("postgres: copy the server for a standby: %w", err)
	}
	return Start(ctx, cfg)
}

func (s *Server) copyTo(ctx context.Context, dir string) error {
	owner := s.cluster.owner
	if err := owner.makeDir(dir); err != nil {
		return err
	}
	data := filepath.Join(dir, "data")
	if err := os.Mkdir(data, 0o700); err != nil {
		return err
	}
	if err := owner.chown(data); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "password"), []byte(s.cluster.password), 0o600); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(s.cluster.bin, "pg_basebackup"),
		"--pgdata", data, "--write-recovery-conf", "--checkpoint", "fast", "--no-sync", "--dbname", s.URL("postgres"))
	cmd.Dir = data
	cmd.Env = environment()
	cmd.SysProcAttr = attributes(owner, syscall.SIGKILL)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, tail(string(out)))
	}
	return nil
}

// Detach stops a standby's replication. The standby keeps the data it has received.
func (s *Server) Detach(ctx context.Context) error {
	return s.execAndWait(ctx, "detach the standby", `select count(*) = 0 from pg_stat_wal_receiver`,
		`alter system set primary_conninfo = ''`, `select pg_reload_conf()`)
}

// Promote turns a standby into a primary, on a new timeline.
func (s *Server) Promote(ctx context.Context) error {
	return s.execAndWait(ctx, "promote the standby", `select not pg_is_in_recovery()`, `select pg_promote()`)
}

// execAndWait runs statements, then polls the query done until it returns true.
func (s *Server) execAndWait(ctx context.Context, what, done string, statements ...string) error {
	conn, err := pgx.Connect(ctx, s.URL("postgres"))
	if err != nil {
		return fmt.Errorf("postgres: %s: %w", what, err)
	}
	defer conn.Close(ctx)
	for _, statement := range statements {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return fmt.Errorf("postgres: %s: %w", what, err)
		}
	}
	for is := false; !is; {
		if err := conn.QueryRow(ctx, done).Scan(&is); err != nil {
			return fmt.Errorf("postgres: %s: %w", what, err)
		}
		select {
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("postgres: %s", what), ctx.Err())
		case <-time.After(10 * time.Millisecond):
		}
	}
	return nil
}
