package postgres

import (
	"cmp"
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

// BouncerConfig sets a pgbouncer's folder and upstream server. All fields except Mode and PoolSize are required.
type BouncerConfig struct {
	Mode     string // pool_mode; default "transaction"
	Dir      string // a folder for pgbouncer alone; created if missing
	Server   string // URL of any database on the upstream server, with user and password
	PoolSize int    // connections to the server per database; default 4
}

// A Bouncer is a running pgbouncer. In transaction mode each transaction may get a different server connection.
type Bouncer struct {
	cfg    BouncerConfig
	server *pgx.ConnConfig
	port   int
	proc   *process
}

// ErrNoBouncer means that pgbouncer is neither installed nor unpacked.
var ErrNoBouncer = errors.New("postgres: pgbouncer is not on this machine: run `make setup`")

// bouncerCache is the folder, relative to the module root, into which scripts/pgbouncer.sh unpacks pgbouncer.
const bouncerCache = ".cache/pgbouncer"

// StartBouncer runs a pgbouncer on a free port of 127.0.0.1, and returns once a client can reach the server through it.
// The caller must call Stop. Like the server, pgbouncer runs as the system user "postgres" if this process is root, and
// on Linux it exits when this process dies.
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
	if libraries != "" { // Copy an unpacked pgbouncer: the server's user may be unable to read its folder.
		if program, libraries, err = b.copyProgram(program, libraries); err != nil {
			return err
		}
	}
	for range 5 { // another program may take the port before pgbouncer binds it
		b.port = freeport.Take()
		err = b.run(ctx, own, program, libraries)
		if err == nil || !strings.Contains(err.Error(), "ddress already in use") {
			break
		}
	}
	return err
}

func (b *Bouncer) run(ctx context.Context, own *systemUser, program, libraries string) error {
	users := fmt.Sprintf("%s %s\n", quoteIni(b.server.User), quoteIni(b.server.Password))
	ini := fmt.Sprintf(`[databases]
* = host=%s port=%d

[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = scram-sha-256
auth_file = %s
pool_mode = %s
default_pool_size = %d
max_client_conn = 500
; sent by drivers at each start
ignore_startup_parameters = extra_float_digits
; noticed sooner that a database was made a moment ago
server_login_retry = 1
`, b.server.Host, b.server.Port, b.port, b.path("users.txt"), cmp.Or(b.cfg.Mode, "transaction"), b.cfg.PoolSize)
	for name, text := range map[string]string{"users.txt": users, "pgbouncer.ini": ini} {
		if err := os.WriteFile(b.path(name), []byte(text), 0o600); err != nil {
			return err
		}
		if err := own.chown(b.path(name)); err != nil {
			return err
		}
	}
	out, log, err := openLog(b.path("pgbouncer.log"))
	if err != nil {
		return err
	}
	defer out.Close()
	cmd := exec.Command(program, b.path("pgbouncer.ini"))
	cmd.Dir = b.cfg.Dir
	cmd.Env = environment()
	cmd.SysProcAttr = attributes(own, syscall.SIGTERM)
	if libraries != "" {
		cmd.Env = append(cmd.Env, "LD_LIBRARY_PATH="+libraries)
	}
	cmd.Stdout, cmd.Stderr = out, out
	if b.proc, err = spawn(cmd, log); err != nil {
		return err
	}
	if err := b.waitReady(ctx); err != nil {
		return errors.Join(err, b.Stop())
	}
	return nil
}

func (b *Bouncer) waitReady(ctx context.Context) error {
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

// URL returns the URL of a database through the bouncer, including the password.
func (b *Bouncer) URL(database string) string {
	u := url.URL{Scheme: "postgres", User: url.UserPassword(b.server.User, b.server.Password),
		Host: address(b.port), Path: "/" + database, RawQuery: "sslmode=disable"}
	return u.String()
}

// Stop shuts pgbouncer down and disconnects its clients. Further calls do nothing.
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

// copyProgram copies the program and its libraries into the bouncer's folder, and returns their new locations.
func (b *Bouncer) copyProgram(program, libraries string) (string, string, error) {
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

// findBouncer looks for pgbouncer in PATH, in the usual install folders, and in bouncerCache. For an unpacked pgbouncer
// it also returns the folder of its libraries.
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
		return program, root, err // no bundled libraries
	}
	return program, found[0], nil
}

// quoteIni quotes a name or password for pgbouncer's auth_file.
func quoteIni(s string) string { return `"` + strings.ReplaceAll(s, `"`, `""`) + `"` }
