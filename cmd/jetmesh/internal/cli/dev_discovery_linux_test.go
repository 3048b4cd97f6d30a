//go:build full

package cli

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
)

// A user has a home folder, and types into a shell in which jetmesh is the test binary: see maybeTypedMain.
type user struct {
	t            *testing.T
	home         string
	defaultAdmin string // nothing listens there, unless the test starts a server
}

func newUser(t *testing.T) *user {
	t.Helper()
	u := &user{t: t, home: t.TempDir(), defaultAdmin: "http://" + freeAddress()}
	self, err := os.Executable()
	if err == nil {
		err = os.Symlink(self, filepath.Join(u.home, "jetmesh"))
	}
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func freeAddress() string { return "127.0.0.1:" + strconv.Itoa(freeport.Take()) }

func (u *user) env() []string { return []string{"HOME=" + u.home, "XDG_STATE_HOME="} }

func (u *user) devFolder() string { return filepath.Join(u.home, ".local", "state", "jetmesh-dev") }

func (u *user) devFiles() []string {
	files, _ := filepath.Glob(filepath.Join(u.devFolder(), "*"))
	return files
}

// A usersDev is a dev on ports and in a folder of its own.
type usersDev struct {
	*clitest.Dev
	data, adminURL string
}

func (u *user) startDev(args ...string) usersDev {
	u.t.Helper()
	data := clitest.PreparedDir(u.t)
	admin := freeAddress()
	own := []string{"--data", data, "--rate", "0", "--nats-port", strconv.Itoa(freeport.Take()), "--admin-listen", admin}
	return usersDev{clitest.StartDev(u.t, u.env(), append(own, args...)...), data, "http://" + admin}
}

func (d usersDev) notice() string { return "Using jetmesh dev in " + d.data + "." }

// pasted is a terminal's state after the lines for a program.
func (d usersDev) pasted() string {
	return fmt.Sprintf("export JETMESH_DATABASE_URL='%s' JETMESH_NATS_URL='%s'; ", d.DatabaseURL, d.NATSURL)
}

// startOnTerminal makes a new terminal the controlling terminal of cmd. The screen is complete once closed is.
func startOnTerminal(t *testing.T, cmd *exec.Cmd) (screen *output, closed <-chan struct{}) {
	t.Helper()
	ours, theirs := terminal(t)
	defer theirs.Close()
	cmd.Stdin, cmd.Stdout, cmd.Stderr = theirs, theirs, theirs
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	screen = &output{}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.Copy(screen, ours) // an error is the terminal's end
	}()
	return screen, done
}

// types runs a line in an interactive shell, and checks the exit code and that the terminal shows every text of want.
// Unless want has a text that begins with "Using", the command must not use dev.
func (u *user) types(line string, code int, want ...string) string {
	u.t.Helper()
	cmd := exec.CommandContext(u.t.Context(), "bash", "--norc", "-o", "pipefail", "-ic", line+"; exit $? 2>/dev/null")
	cmd.Dir = u.home
	cmd.Env = slices.Concat(clitest.CleanEnv(), u.env(), []string{"SHELL=/bin/bash", "PATH=" + u.home + ":" + os.Getenv("PATH"), defaultAdminVariable + "=" + u.defaultAdmin})
	screen, closed := startOnTerminal(u.t, cmd)
	_ = cmd.Wait() // the exit code is checked below
	<-closed
	shown := screen.String()
	notices := 0
	if slices.ContainsFunc(want, func(text string) bool { return strings.HasPrefix(text, "Using") }) {
		notices = 1
	}
	missing := slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(shown, text) })
	if got := cmd.ProcessState.ExitCode(); got != code || missing || strings.Count(shown, "Using jetmesh dev") != notices {
		u.t.Errorf("%s\nexit code %d, want %d with %d notices and %q:\n%s", line, got, code, notices, want, shown)
	}
	return shown
}

func (u *user) writes(name, text string) {
	u.t.Helper()
	if err := os.WriteFile(filepath.Join(u.home, name), []byte(text), 0o700); err != nil {
		u.t.Fatal(err)
	}
}

//test:slow
func TestTypedCommandsUseTheRunningDev(t *testing.T) {
	t.Parallel()
	owner := newUser(t)
	dev := owner.startDev("--schema", "box", "--prefix", "shop", "--databases", "depot")
	const noServer = " --admin-timeout 100ms" // the client repeats a refused connection until then
	run := func(name string, test func(u *user)) {
		t.Run(name, func(t *testing.T) {
			u := *owner
			u.t = t
			test(&u)
		})
	}

	run("for every kind of server", func(u *user) {
		shown := u.types("jetmesh events ls", exitOK, dev.notice())
		shown += u.types("jetmesh subs ls", exitOK, dev.notice(), "order-booking")
		shown += u.types("jetmesh migrate validate", exitOK, dev.notice(), "schema box is at")
		shown += u.types("jetmesh token ls", exitOK, dev.notice())
		shown += u.types("jetmesh doctor", exitOK, dev.notice(), "1 other outbox")
		shown += u.types("jetmesh erase order O-1 --dry-run", exitOK, dev.notice())
		shown += u.types("jetmesh support --file -", exitOK, dev.notice(), `"notCollected": []`, `"from": "jetmesh dev"`)
		for _, printed := range []string{dev.DatabaseURL, dev.OperatorURL} {
			parsed, _ := url.Parse(printed)
			if password, _ := parsed.User.Password(); strings.Contains(shown, password) {
				u.t.Errorf("the terminal shows the password of %s", parsed.Redacted())
			}
		}
	})
	run("in a pipeline", func(u *user) {
		u.types("jetmesh events ls -o json | sed 's/^/piped /'", exitOK, dev.notice(), "piped {")
		u.types("echo | jetmesh token ls", exitOK, dev.notice())
		u.types("jetmesh token ls >/dev/null", exitOK, dev.notice())
	})
	run("through go run", func(u *user) {
		u.writes("go", "#!/bin/sh\nenv _=\"$0\" jetmesh \"$@\"\nexit\n") // like go, it waits for the program and leaves $_ alone
		u.types("go token ls", exitOK, dev.notice())
	})
	run("but not in a script", func(u *user) {
		u.writes("script", "#!/bin/sh\njetmesh \"$@\"\nexit\n")
		u.types("./script migrate status", exitUsage, "which Postgres?")
		u.types("./script overview"+noServer, operate.ExitUnreachable)
		for _, shell := range []string{"sh", "bash"} {
			u.writes("wrapper", "#!/usr/bin/env "+shell+"\nexec jetmesh \"$@\"\n")
			u.types("./wrapper migrate status", exitUsage, "which Postgres?")
		}
		u.types("jetmesh token ls </dev/null 2>&1 | cat", exitUsage, "which NATS?")
	})
	run("nor in serve, nor without need", func(u *user) {
		u.types("jetmesh serve", exitUsage, "which ")
		u.types("jetmesh topology permissions", exitOK, "mesh.events")
		u.types("jetmesh migrate grants service shop", exitOK, `"mesh"`)
	})
	run("nor beside another mesh", func(u *user) {
		other := freeAddress()
		u.writes("other.yaml", "database-url: postgres://"+other+"/shop\n")
		for _, test := range []struct{ line, origin string }{
			{"jetmesh token ls --database-url postgres://OTHER/shop", "--database-url"},
			{"DATABASE_URL=postgres://OTHER/shop jetmesh token ls", "DATABASE_URL"},
			{"jetmesh token ls --config other.yaml", "other.yaml:1: database-url"},
			{"JETMESH_NATS_URL=nats://OTHER jetmesh migrate up", "JETMESH_NATS_URL"},
			{"JETMESH_ADMIN_URL=http://OTHER jetmesh token ls", "JETMESH_ADMIN_URL"},
			{"JETMESH_TOKEN=secret jetmesh doctor", "JETMESH_TOKEN"},
			{"jetmesh token ls --nats-domain hub", "--nats-domain"},
			{"jetmesh token ls --prefix other", "--prefix"},
			{"jetmesh topology copy --to-nats-url nats://OTHER", "--to-nats-url"},
			{"jetmesh subs move a b --outbox-url postgres://OTHER/shop", "--outbox-url"},
		} {
			u.types(strings.ReplaceAll(test.line, "OTHER", other), exitUsage, "Not using jetmesh dev: "+test.origin+" is meant for another mesh.", "which ")
		}
		u.types("jetmesh overview --config other.yaml"+noServer, operate.ExitUnreachable, "Not using")
		u.types("jetmesh overview --admin-url http://"+other+noServer, operate.ExitUnreachable, other)
		u.types("jetmesh migrate status --config other.yaml", exitFailure, other)
	})
	run("with explicit settings that fit", func(u *user) {
		u.types("jetmesh migrate validate --schema other", exitFailure, dev.notice(), "other")
		u.types("jetmesh doctor --admin-url "+dev.adminURL, exitOK, dev.notice())
		u.types("PGHOST=/nowhere PGDATABASE=other jetmesh migrate validate", exitOK, dev.notice())
	})
	run("after the lines for a program", func(u *user) {
		u.writes("script", "#!/bin/sh\njetmesh \"$@\"\nexit\n")
		pasted := dev.pasted() + "export JETMESH_SCHEMA=box JETMESH_PREFIX=shop; "
		u.types(pasted+"jetmesh overview", exitOK, dev.notice())
		u.types(pasted+"jetmesh doctor --all", exitOK, dev.notice(), "shop-admin")
		u.types(pasted+"JETMESH_NATS_URL= jetmesh doctor --all", exitOK, dev.notice(), "shop-admin")
		if shown := u.types(pasted+"jetmesh subs ls", exitOK, dev.notice(), "Service dev-example", "order-booking"); strings.Contains(shown, "unknown") || strings.Contains(shown, "from NATS") || strings.Contains(shown, "warning") {
			u.t.Errorf("subs ls lacks facts:\n%s", shown)
		}
		if shown := u.types(pasted+"jetmesh subs show order-booking --admin-url "+dev.adminURL, exitOK, dev.notice()); strings.Contains(shown, "from NATS") {
			u.t.Errorf("subs show does not count as the console does:\n%s", shown)
		}
		u.types(pasted+"jetmesh token ls", exitOK, dev.notice())
		u.types(pasted+`jetmesh token ls --nats-url "$JETMESH_NATS_URL"`, exitFailure, "needs the admin user")
		u.types(pasted+"./script token ls", exitFailure, "needs the admin user")
		u.types("set -a; . "+dev.data+"/depot.env; JETMESH_NATS_URL= jetmesh token ls", exitOK, dev.notice())
	})
	run("unless an admin server is at the default address", func(u *user) {
		u.defaultAdmin = dev.adminURL
		u.types("jetmesh events ls", exitOK)
		u.types("jetmesh token ls", exitOK, dev.notice())

		operated(u.t)
		u.defaultAdmin = clitest.Variable(u.t, "JETMESH_ADMIN_URL")
		u.types("jetmesh events ls", operate.ExitDenied, "unauthenticated")

		foreign := httptest.NewServer(http.NotFoundHandler())
		defer foreign.Close()
		u.defaultAdmin = foreign.URL
		u.types("jetmesh events ls", exitOK, dev.notice())
	})
	run("unless others have access to its file", func(u *user) {
		files := u.devFiles()
		if len(files) != 1 {
			u.t.Fatalf("want one file, got %v", files)
		}
		for path, mode := range map[string]os.FileMode{u.devFolder(): 0o700, files[0]: 0o600} {
			if info, err := os.Stat(path); err != nil || info.Mode().Perm() != mode {
				u.t.Errorf("%s: %v, %v; want the mode %v", path, info, err, mode)
			}
			u.types(fmt.Sprintf("chmod g+w %s; jetmesh token ls", path), exitUsage, "other users have access to "+path)
			u.types(fmt.Sprintf("chmod g-w %s; jetmesh token ls", path), exitOK, dev.notice())
			if os.Geteuid() == 0 {
				u.types(fmt.Sprintf("chown 12345 %s; jetmesh token ls", path), exitUsage, path+" belongs to another user")
				u.types("chown 0 "+path, exitOK)
			}
		}
	})

	dev.Interrupt()
	if files := owner.devFiles(); len(files) > 0 {
		t.Errorf("it left %v", files)
	}
}

func TestTypedCommandsFollowTwoDevsAndForgetAKilledOne(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	first := u.startDev()
	given, err := url.Parse(pgtest.URL(t, nil))
	if err != nil {
		t.Fatal(err)
	}
	second := u.startDev("--database-url", given.String(), "--admin-listen", "none")
	second.DatabaseURL = given.String()

	u.types("jetmesh token ls", exitOK, first.notice())
	u.types(second.pasted()+"JETMESH_NATS_URL= jetmesh token ls", exitOK, second.notice())

	first.Kill()
	nats, err := url.Parse(first.NATSURL)
	if err != nil {
		t.Fatal(err)
	}
	successor, err := net.Listen("tcp", nats.Host)
	if err != nil {
		t.Fatal(err)
	}
	defer successor.Close()
	var reached atomic.Bool
	go func() {
		if conn, err := successor.Accept(); err == nil {
			reached.Store(true)
			conn.Close()
		}
	}()
	u.types(fmt.Sprintf("JETMESH_DATABASE_URL='%s' jetmesh token ls", first.DatabaseURL), exitUsage, "which NATS?")
	u.types("jetmesh doctor", exitOK, second.notice())
	u.types("jetmesh overview --admin-timeout 100ms", operate.ExitUnreachable, "it runs without the admin API")
	if reached.Load() {
		t.Error("a command connected to the port of the killed dev")
	}

	u.writes(".local/state/jetmesh-dev/0-cut-by-a-power-loss.json", "")
	second.Interrupt()
	u.types("jetmesh doctor", exitUsage, "which mesh?")
	if files := u.devFiles(); len(files) > 0 {
		t.Errorf("the credentials remain in %v", files)
	}
}

func TestTypedCommandsKeepOutOfADatabaseThatPGVariablesRedirect(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	given, err := url.Parse(pgtest.URL(t, nil))
	if err != nil {
		t.Fatal(err)
	}
	database := "PGDATABASE=" + strings.TrimPrefix(given.Path, "/")
	given.Path = ""
	clitest.StartDev(t, append(u.env(), database), "--database-url", given.String(), "--data", clitest.DataDir(t), "--rate", "0",
		"--nats-port", strconv.Itoa(freeport.Take()), "--admin-listen", "none")
	u.types(database+" jetmesh migrate validate", exitOK, "Using")
	u.types("PGDATABASE=other jetmesh migrate validate", exitUsage, "the PG variables", "which Postgres?")
}

func TestDevGreetsATerminalBriefly(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, flag        string
		folderMode        os.FileMode
		exports, commands int
		maxLines          int
	}{
		{name: "plain", flag: "--rate=0", exports: 2, commands: 1, maxLines: 10},
		{name: "demo", flag: "--demo", exports: 2, commands: 5, maxLines: 16},
		{name: "in full if commands cannot find it", flag: "--rate=0", folderMode: 0o777, exports: 4, maxLines: 30},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			u := newUser(t)
			admin := freeAddress()
			u.types(fmt.Sprintf("mkdir -p -m %o %s", cmp.Or(test.folderMode, 0o700), u.devFolder()), exitOK)
			cmd := exec.Command(clitest.Program(t), "dev", test.flag, "--data", clitest.PreparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--admin-listen", admin)
			cmd.Env = append(clitest.CleanEnv(), u.env()...)
			screen, closed := startOnTerminal(t, cmd)
			t.Cleanup(func() {
				_ = cmd.Process.Kill() // fails only if it has ended
				_ = cmd.Wait()
				<-closed
			})
			whole := regexp.MustCompile(`(?s)jetmesh dev: ready.*?\nNext: (?:[^\n]*:\r\n\r\n.*?|[^\n]*[^:])\r\n\r\n`)
			meshtest.Await(t, "the greeting", func() bool { return whole.MatchString(screen.String()) })
			greeting := strings.TrimSpace(whole.FindString(screen.String()))
			commands := regexp.MustCompile(regexp.QuoteMeta(clitest.Program(t))+` [^\r]+`).FindAllString(greeting, -1)
			if strings.Count(greeting, "\n") >= test.maxLines || strings.Count(greeting, "export ") != test.exports || len(commands) != test.commands ||
				!strings.Contains(greeting, "The console is at http://"+admin) {
				t.Fatalf("want %+v, got:\n%s", test, greeting)
			}
			for _, line := range commands {
				u.types(line, exitOK)
			}
			if test.flag == "--demo" {
				meshtest.Await(t, "the demo's first failures", func() bool { return strings.Contains(screen.String(), "The stock service is slow") })
				if shown := screen.String(); strings.Contains(shown, "handler failed") || strings.Contains(shown, "pool_max_conns") {
					t.Errorf("logs bury the greeting:\n%s", shown)
				}
			}
			if files := u.devFiles(); test.folderMode != 0 && len(files) > 0 {
				t.Errorf("it wrote %v into a folder that is open to others", files)
			}
		})
	}
}
