package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/devserver/freeport"
)

// launch starts a process on the cluster and waits until it is ready.
func (s *Server) launch(ctx context.Context) error {
	begin := time.Now()
	port := s.Port()
	if port == 0 {
		port = s.cfg.Port
	}
	var err error
	if port != 0 {
		if err = checkPortFree(port); err != nil {
			return fmt.Errorf("port %d of 127.0.0.1 is taken: choose another or end the program that has it: %w", port, err)
		}
		err = s.run(ctx, port)
	} else {
		for range 5 { // another program may take the port before the server binds it
			if err = s.run(ctx, freeport.Take()); err == nil || !strings.Contains(err.Error(), "could not bind") {
				break
			}
		}
	}
	if err != nil {
		return err
	}
	s.cfg.Logger.Info().Str("dir", s.cluster.dir).Int("port", s.Port()).Str("version", s.cluster.version).
		Dur("took", time.Since(begin)).Msg("postgres ready")
	return nil
}

func (s *Server) run(ctx context.Context, port int) error {
	out, log, err := openLog(s.cluster.path("postgres.log"))
	if err != nil {
		return err
	}
	defer out.Close()
	running, err := s.cluster.lockWhenUnused(ctx)
	if err != nil {
		return err
	}

	cmd := exec.Command(filepath.Join(s.cluster.bin, "postgres"), s.arguments(port)...)
	cmd.Dir = s.cluster.dir
	cmd.Env = environment()
	cmd.SysProcAttr = attributes(s.cluster.owner, syscall.SIGINT)
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.ExtraFiles = []*os.File{running}
	p, err := spawn(cmd, log)
	running.Close() // from now on only the server's processes hold the lock
	if err != nil {
		return err
	}
	s.proc.Store(p)
	before := s.port.Swap(int64(port))
	if err := s.waitReady(ctx, p); err != nil {
		s.port.Store(before)
		return errors.Join(err, s.kill())
	}
	return nil
}

func (s *Server) arguments(port int) []string {
	args := []string{"-D", s.cluster.path("data")}
	set := func(name, value string) { args = append(args, "-c", name+"="+value) }
	if !s.cfg.Durable {
		set("fsync", "off")
		set("synchronous_commit", "off")
		set("full_page_writes", "off")
	}
	for _, name := range slices.Sorted(maps.Keys(s.cfg.Settings)) {
		set(name, s.cfg.Settings[name])
	}
	// The last value of a setting wins, so the caller cannot override these.
	set("listen_addresses", "127.0.0.1")
	set("port", strconv.Itoa(port))
	set("unix_socket_directories", "")
	set("logging_collector", "off")
	return args
}

// waitReady polls until the server accepts a connection or exits.
func (s *Server) waitReady(ctx context.Context, p *process) error {
	cfg, err := pgx.ParseConfig(s.URL("postgres"))
	if err != nil {
		return err
	}
	cfg.ConnectTimeout = 5 * time.Second
	for {
		conn, err := pgx.ConnectConfig(ctx, cfg)
		if err == nil {
			return conn.Close(ctx)
		}
		if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == pgerrcode.InvalidPassword {
			return fmt.Errorf("the password in %s is not the cluster's: restore the file, or remove %s to start empty",
				s.cluster.path("password"), s.cluster.dir)
		}
		select {
		case <-p.done:
			return p.failure()
		case <-ctx.Done():
			return fmt.Errorf("%w before the server was ready; the end of %s:\n%s", ctx.Err(), p.log.path, p.log.tail())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// lockWhenUnused takes running.lock, waiting until no process of an earlier server holds it. A server whose owner was
// killed may still be shutting down. Each child of this process also holds the lock briefly, between fork and exec.
func (c *cluster) lockWhenUnused(ctx context.Context) (*os.File, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		f, err := lockRunning(c.path("running.lock"))
		if err == nil || !errors.Is(err, errRunning) {
			return f, err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w, working on %s: end them (postmaster.pid in it names the first)", err, c.path("data"))
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func (c *cluster) waitUnused(ctx context.Context) error {
	f, err := c.lockWhenUnused(ctx)
	if err != nil {
		return err
	}
	return f.Close()
}

func checkPortFree(port int) error {
	l, err := net.Listen("tcp", address(port))
	if err != nil {
		return err
	}
	return l.Close()
}
