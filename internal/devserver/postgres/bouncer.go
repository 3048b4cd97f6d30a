package postgres

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/freeport"
)

// BouncerConfig sets a pgbouncer's location and upstream server. All but PoolSize is required.
type BouncerConfig struct {
	Dir      string // its folder; made if it is missing, and only its own
	Server   string // the URL of any database on the server behind it, with user and password
	PoolSize int    // connections to the server per database; default 4
}

// A Bouncer is a running pgbouncer that pools transactions: each may get another connection to the
// server than the one before.
type Bouncer struct {
	cfg    BouncerConfig
	server *pgx.ConnConfig
	port   int
	proc   *process
}

// ErrNoBouncer means that pgbouncer is neither installed nor unpacked.
var ErrNoBouncer = errors.New("postgres: pgbouncer is not on this machine: run `make setup`")

// bouncerCache is where scripts/pgbouncer.sh unpacks it, below the module's folder.
const bouncerCache = ".cache/pgbouncer"

// StartBouncer runs a pgbouncer on a free port of 127.0.0.1, and returns once a client gets through
// to the server. The caller must call Stop. Like the server it runs as the system's user
// "postgres" for root, and on Linux it ends when its owner dies.
func StartBouncer(ctx context.Context, cfg BouncerConfig) (*Bouncer, error) {
	if cfg.PoolSize == 0 {
		cfg.PoolSize = 4
	}
	b := &Bouncer{cfg: cfg}
	if err := b.start(ctx); err != nil {
		if errors.Is(err, ErrNoBouncer) {
			return nil, err
		}
		return nil, fmt.Errorf("postgres: pgbouncer: %w", err)
	}
	return b, nil
}

func (b *Bouncer) start(ctx context.Context) (err error) {
	if err := supported(); err != nil {
		return err
	}
	if b.server, err = pgx.ParseConfig(b.cfg.Server); err != nil {
		return err
	}
	own, err := findOwner()
	if err != nil {
		return err
	}
	if err := own.makeDir(b.cfg.Dir); err != nil {
		return err
	}
	program, libraries, err := findBouncer()
	if err != nil {
		return err
	}
	if libraries != "" { // unpacked, perhaps where the server's user may not go
		if program, libraries, err = b.take(program, libraries); err != nil {
			return err
		}
	}
	for range 5 { // another program may take the port between our look and pgbouncer's
		b.port = freeport.Take()
		err = b.run(ctx, own, program, libraries)
		if err == nil || !strings.Contains(err.Error(), "ddress already in use") {
			break
		}
	}
	return err
}

func (b *Bouncer) run(ctx context.Context, own *owner, program, libraries string) error {
	users := fmt.Sprintf("%s %s\n", quoteIni(b.server.User), quoteIni(b.server.Password))
	ini := fmt.Sprintf(`[databases]
* = host=%s port=%d

[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = scram-sha-256
auth_file = %s
pool_mode = transaction
default_pool_size = %d
max_client_conn = 500
; sent by drivers at each start
ignore_startup_parameters = extra_float_digits
; noticed sooner that a database was made a moment ago
server_login_retry = 1
`, b.server.Host, b.server.Port, b.port, b.path("users.txt"), b.cfg.PoolSize)
	for name, text := range map[string]string{"users.txt": users, "pgbouncer.ini": ini} {
		if err := os.WriteFile(b.path(name), []byte(text), 0o600); err != nil {
			return err
		}
		if err := own.give(b.path(name)); err != nil {
			return err
		}
	}
	out, log, err := openLog(b.path("pgbouncer.log"))
	if err != nil {
		return err
	}
	defer out.Close()
	cmd := exec.Command(program, b.path("pgbouncer.ini"))
	cmd.Dir, cmd.Env, cmd.SysProcAttr = b.cfg.Dir, environment(), attributes(own, syscall.SIGTERM)
	if libraries != "" {
		cmd.Env = append(cmd.Env, "LD_LIBRARY_PATH="+libraries)
	}
	cmd.Stdout, cmd.Stderr = out, out
	if b.proc, err = spawn(cmd, log); err != nil {
		return err
	}
	if err := b.ready(ctx); err != nil {
		return errors.Join(err, b.Stop())
	}
	return nil
}

func (b *Bouncer) ready(ctx context.Context) error {
	cfg, err := pgx.ParseConfig(b.URL(b.server.Database))
	if err != nil {
		return err
	}
	cfg.ConnectTimeout = 5 * time.Second
	for {
		conn, err := pgx.ConnectConfig(ctx, cfg)
		if err == nil {
			return conn.Close(ctx)
		}
		select {
		case <-b.proc.done:
			return b.proc.failure()
		case <-ctx.Done():
			return fmt.Errorf("%w before it was ready (%w); the end of %s:\n%s", ctx.Err(), err, b.proc.log.path, b.proc.log.tail())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// URL is the address of one of the server's databases through the bouncer, with the password.
func (b *Bouncer) URL(database string) string {
	u := url.URL{Scheme: "postgres", User: url.UserPassword(b.server.User, b.server.Password),
		Host: address(b.port), Path: "/" + database, RawQuery: "sslmode=disable"}
	return u.String()
}

// Stop ends it and cuts off its clients. Stopping again does nothing.
func (b *Bouncer) Stop() error {
	b.proc.signal(syscall.SIGTERM)
	select {
	case <-b.proc.done:
		return nil
	case <-time.After(10 * time.Second):
	}
	if err := b.proc.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("postgres: kill pgbouncer: %w", err)
	}
	<-b.proc.done
	return errors.New("postgres: pgbouncer did not end within 10 s and was killed")
}

func (b *Bouncer) path(name string) string { return filepath.Join(b.cfg.Dir, name) }

// take copies the program and its libraries into the bouncer's folder.
func (b *Bouncer) take(program, libraries string) (string, string, error) {
	files, err := filepath.Glob(filepath.Join(libraries, "*.so.*"))
	if err != nil {
		return "", "", err
	}
	for _, file := range append(files, program) {
		data, err := os.ReadFile(file)
		if err != nil {
			return "", "", err
		}
		if err := os.WriteFile(b.path(filepath.Base(file)), data, 0o755); err != nil {
			return "", "", err
		}
	}
	return b.path(filepath.Base(program)), b.cfg.Dir, nil
}

// findBouncer finds pgbouncer in PATH, where packages put it, or unpacked; then with its libraries.
func findBouncer() (program, libraries string, err error) {
	for _, place := range []string{"pgbouncer", "/usr/sbin/pgbouncer", "/usr/local/sbin/pgbouncer", "/opt/homebrew/bin/pgbouncer"} {
		if path, err := exec.LookPath(place); err == nil {
			return path, "", nil
		}
	}
	dir, err := os.Getwd()
	if err != nil {
		return "", "", err
	}
	for ; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
		if dir == filepath.Dir(dir) {
			return "", "", ErrNoBouncer
		}
	}
	root := filepath.Join(dir, bouncerCache)
	program = filepath.Join(root, "usr/sbin/pgbouncer")
	if _, err := exec.LookPath(program); err != nil {
		return "", "", ErrNoBouncer
	}
	found, err := filepath.Glob(filepath.Join(root, "usr/lib/*-linux-*"))
	if err != nil || len(found) != 1 {
		return program, root, err // it needs none
	}
	return program, found[0], nil
}

// quoteIni writes a name or password as pgbouncer's file of users wants it.
func quoteIni(s string) string { return `"` + strings.ReplaceAll(s, `"`, `""`) + `"` }
