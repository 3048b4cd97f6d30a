//go:build full

package changes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/obs/version"
	"jetmesh/mesh"
)

// commits has the commit of each release.
var commits = map[string]string{
	"0.1": "e6ed3ef3f16c4fa2420a6dd3bbdcc4b72d3fcb83",
	"0.2": "dff6b788ee3d5f1a7fc5554c99714341b71006ed",
	"0.3": "99bdc527be2d3940d29bcdd6ed6145930c5a57c4",
	"0.4": "76532cf26353a8bb2fd289193c7668c04e3691f4",
	"0.5": "02360d772b611aa39a026c365d4c6bf4d7dcc32e",
	"0.6": "73553be1f014872711f4e659d157b917edfa9fa6",
	"0.7": "86e2513cf71d383c6ecfec6a8e3d6c8b4b1cb17c",
	"0.8": "16b4557b138c38ef08b4a3e18c3f3034241efcba",
}

// A release is a folder with jetmesh and programs of testdata.
type release struct{ name, dir string }

func execute(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func moduleDir(t *testing.T) string {
	return execute(t, "", "go", "list", "-m", "-f", "{{.Dir}}", version.Module)
}

// buildEarlier builds a release out of the repository's history. The programs are those in the testdata of 0.8, which
// keep to the API of the releases before it, or else those of the working tree.
func buildEarlier(t *testing.T, name string, programs ...string) release {
	t.Helper()
	if err := exec.Command("git", "cat-file", "-e", commits[name]).Run(); err != nil {
		t.Skip("the history here does not reach back to", commits[name])
	}
	const testdata = "cmd/jetmesh/testdata"
	source := t.TempDir()
	execute(t, moduleDir(t), "git", "clone", "--quiet", "--shared", "--no-checkout", ".", source)
	execute(t, source, "git", "checkout", "--quiet", commits[name])
	execute(t, source, "git", "checkout", "--quiet", commits["0.8"], "--", testdata)
	for _, program := range programs {
		dir := filepath.Join(source, testdata, program)
		if _, err := os.Stat(dir); err == nil {
			continue
		}
		if err := os.CopyFS(dir, os.DirFS(filepath.Join(moduleDir(t), testdata, program))); err != nil {
			t.Fatal(err)
		}
	}
	return build(t, name, source, programs)
}

// buildThis builds the working tree.
func buildThis(t *testing.T, programs ...string) release {
	t.Helper()
	return build(t, "this", moduleDir(t), programs)
}

func build(t *testing.T, name, source string, programs []string) release {
	t.Helper()
	r := release{name, t.TempDir()}
	args := []string{"go", "build", "-trimpath", "-tags=release_" + name, "-ldflags=-s -w", "-o", r.dir + string(filepath.Separator), "./cmd/jetmesh"}
	for _, program := range programs {
		args = append(args, "./cmd/jetmesh/testdata/"+program)
	}
	execute(t, source, args...)
	return r
}

// A deployment is the processes of one team, with a database and a NATS whose users have the least rights.
type deployment struct {
	t    *testing.T
	db   *clitest.SecuredDatabase
	nats *meshtest.Roles
}

// deployed is a process of a release.
type deployed struct {
	release string
	cmd     *exec.Cmd
	ended   chan error
	log     output
	probe   *clitest.Monitored // of a relay
}

func (d *deployment) start(r release, program string, env []string, args ...string) *deployed {
	d.t.Helper()
	p := &deployed{release: r.name, cmd: exec.Command(filepath.Join(r.dir, program), args...), ended: make(chan error, 1)}
	p.cmd.Env = append(append(clitest.CleanEnv(), "RELEASE="+r.name), env...)
	p.cmd.Stdout, p.cmd.Stderr = &p.log, &p.log
	if err := p.cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	go func() { p.ended <- p.cmd.Wait() }()
	d.t.Cleanup(func() {
		_ = p.cmd.Process.Kill() // fails only if it has ended
		if d.t.Failed() {
			log := p.log.String()
			d.t.Logf("%s %q of %s:\n%s", program, args, r.name, log[max(len(log)-3000, 0):])
		}
	})
	return p
}

func (d *deployment) startRelay(r release, flags ...string) *deployed {
	d.t.Helper()
	p := d.start(r, "jetmesh", []string{"JETMESH_DATABASE_URL=" + d.db.URL("relay"), "JETMESH_NATS_URL=" + d.nats.URL(mesh.RoleRelay),
		"JETMESH_COMMANDS_NATS_URL=" + d.nats.URL(mesh.RoleHandler)}, append([]string{"serve", "--listen", "127.0.0.1:0"}, flags...)...)
	meshtest.Await(d.t, "a relay of "+r.name+" to be ready or to end", func() bool { return strings.Contains(p.log.String(), "serve: ready") || len(p.ended) > 0 })
	_, base, _ := strings.Cut(p.log.String(), "metrics at ")
	base, _, _ = strings.Cut(base, "/metrics")
	p.probe = &clitest.Monitored{T: d.t, Base: base}
	return p
}

func (d *deployment) startService(r release, env ...string) *deployed {
	return d.start(r, "service", append(env, "JETMESH_DATABASE_URL="+d.db.URL("app"), "JETMESH_NATS_URL="+d.nats.URL(mesh.RoleHandler)))
}

// stop ends a process as a deploy does. It must have run until then.
func (d *deployment) stop(p *deployed) {
	d.t.Helper()
	if len(p.ended) > 0 {
		d.t.Fatalf("a process of %s ended by itself: %v\n%s", p.release, <-p.ended, p.log.String())
	}
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		d.t.Fatal(err)
	}
	if err := <-p.ended; err != nil || strings.Contains(p.log.String(), "may not") {
		d.t.Fatalf("a process of %s ended with %v\n%s", p.release, err, p.log.String())
	}
}

func (d *deployment) kill(p *deployed) {
	d.t.Helper()
	if err := p.cmd.Process.Kill(); err != nil {
		d.t.Fatalf("a process of %s: %v\n%s", p.release, err, p.log.String())
	}
	<-p.ended
}

// requireEachHandledOnce compares the effects of the program service with the events of all teams.
func requireEachHandledOnce(t *testing.T, teams ...*deployment) {
	t.Helper()
	var written, handled, repeated int
	for _, d := range teams {
		written += d.count("mesh.outbox")
		handled += d.count("handled")
		repeated += d.count("mesh.outbox_attempt where error_message like '%handled_pkey%'")
	}
	if handled != written || repeated > 0 {
		t.Errorf("%d of %d events had their effect, and %d tried to have it again", handled, written, repeated)
	}
}

func (d *deployment) count(table string) (n int) {
	d.t.Helper()
	if err := d.db.Pool.QueryRow(d.t.Context(), `select count(*) from `+table).Scan(&n); err != nil {
		d.t.Fatal(err)
	}
	return n
}

// run runs jetmesh to its end, and expects an exit code and words in its output.
func (d *deployment) run(r release, env []string, code int, want string, args ...string) string {
	d.t.Helper()
	cmd := exec.CommandContext(d.t.Context(), filepath.Join(r.dir, "jetmesh"), args...)
	cmd.Env = append(clitest.CleanEnv(), env...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
		d.t.Fatalf("%q of %s: %v, want exit code %d and %q:\n%s", args, r.name, err, code, want, out)
	}
	return string(out)
}

// operate runs a command as the schema's owner and the NATS user admin.
func (d *deployment) operate(r release, code int, want string, args ...string) string {
	d.t.Helper()
	return d.run(r, []string{"JETMESH_DATABASE_URL=" + d.db.URL("relay"), "JETMESH_NATS_URL=" + d.nats.URL(mesh.RoleAdmin)}, code, want, args...)
}

// install prepares the servers for the program service, as a release's manual says.
func (d *deployment) install(r release) {
	d.t.Helper()
	d.operate(r, exitOK, "", "migrate", "up")
	d.operate(r, exitOK, "", "topology", "apply")
	d.db.Exec(grantsOfTheFirstRelease)
	d.db.Exec(`create table handled (id uuid primary key, written_by json, handled_by text); grant insert on handled to app`)
}

// awaitMore waits until a table has more rows than now.
func (d *deployment) awaitMore(table string) {
	d.t.Helper()
	want := d.count(table) + 20
	meshtest.Await(d.t, "more rows in "+table, func() bool { return d.count(table) >= want })
}
