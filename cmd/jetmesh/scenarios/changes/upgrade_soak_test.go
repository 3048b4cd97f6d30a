//go:build soak

package changes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"jetmesh/internal/obs/version"
	"jetmesh/internal/testkit/clitest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
)

const (
	firstReleaseCommit  = "e6ed3ef3f16c4fa2420a6dd3bbdcc4b72d3fcb83"
	secondReleaseCommit = "dff6b788ee3d5f1a7fc5554c99714341b71006ed"
	thirdReleaseCommit  = "99bdc527be2d3940d29bcdd6ed6145930c5a57c4"
	fourthReleaseCommit = "76532cf26353a8bb2fd289193c7668c04e3691f4"
	fifthReleaseCommit  = "02360d772b611aa39a026c365d4c6bf4d7dcc32e"
	sixthReleaseCommit  = "73553be1f014872711f4e659d157b917edfa9fa6"
)

// A release is a folder with jetmesh and a program of testdata.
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

// checkOut returns the source of a commit, to which it adds a program of testdata if the commit lacks it.
func checkOut(t *testing.T, commit, program string) string {
	t.Helper()
	if err := exec.Command("git", "cat-file", "-e", commit).Run(); err != nil {
		t.Skip("the history here does not reach back to", commit)
	}
	dir := t.TempDir()
	execute(t, moduleDir(t), "git", "clone", "--quiet", "--shared", "--no-checkout", ".", dir)
	execute(t, dir, "git", "checkout", "--quiet", commit)
	err := os.CopyFS(filepath.Join(dir, "cmd", "jetmesh", "testdata", program), os.DirFS(filepath.Join("..", "..", "testdata", program)))
	if err != nil && !errors.Is(err, fs.ErrExist) {
		t.Fatal(err)
	}
	return dir
}

// buildRelease builds jetmesh, and a program of testdata.
func buildRelease(t *testing.T, name, source, program string, flags ...string) release {
	t.Helper()
	r := release{name, t.TempDir()}
	args := append([]string{"go", "build", "-o", r.dir + string(filepath.Separator)}, flags...)
	execute(t, source, append(args, "./cmd/jetmesh", "./cmd/jetmesh/testdata/"+program)...)
	return r
}

// buildReleases builds 0.1 to 0.6 out of the repository's history, the working tree, and a copy of it with one more migration.
func buildReleases(t *testing.T) (first, second, third, fourth, fifth, sixth, this, later release) {
	t.Helper()
	module, temp := moduleDir(t), t.TempDir()
	migrations := filepath.Join(module, "outbox", "migrations")
	known, err := filepath.Glob(filepath.Join(migrations, "*.up.sql"))
	if err != nil {
		t.Fatal(err)
	}
	replace := map[string]string{}
	for suffix, text := range map[string]string{
		"up": `alter table {{schema}}.outbox add column if not exists soak_note text default 'none';
			create table if not exists {{schema}}.soak_note (id bigint primary key);`,
		"down": `drop table if exists {{schema}}.soak_note; alter table {{schema}}.outbox drop column if exists soak_note;`,
	} {
		name := fmt.Sprintf("%04d_soak.%s.sql", len(known)+1, suffix)
		path := filepath.Join(temp, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		replace[filepath.Join(migrations, name)] = path
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	overlayPath := filepath.Join(temp, "overlay.json")
	if err := os.WriteFile(overlayPath, overlay, 0o600); err != nil {
		t.Fatal(err)
	}
	released := func(name, commit string) release {
		return buildRelease(t, name, checkOut(t, commit, "service"), "service")
	}
	return released("first", firstReleaseCommit), released("second", secondReleaseCommit), released("third", thirdReleaseCommit),
		released("fourth", fourthReleaseCommit), released("fifth", fifthReleaseCommit), released("sixth", sixthReleaseCommit),
		buildRelease(t, "this", module, "service"), buildRelease(t, "later", module, "service", "-overlay", overlayPath)
}

// A deployment is two relays and two services on one Postgres and one NATS, whose users have the rights of release 0.1.
type deployment struct {
	t        *testing.T
	db       *clitest.SecuredDatabase
	nats     *meshtest.Roles
	relays   [2]*deployed
	services [2]*deployed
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
	d.t.Cleanup(func() { _ = p.cmd.Process.Kill() }) // fails only if it has ended
	return p
}

func (d *deployment) startRelay(r release) *deployed {
	d.t.Helper()
	p := d.start(r, "jetmesh", []string{"JETMESH_DATABASE_URL=" + d.db.URL("relay"), "JETMESH_NATS_URL=" + d.nats.URL(mesh.RoleRelay),
		"JETMESH_COMMANDS_NATS_URL=" + d.nats.URL(mesh.RoleHandler)}, "serve", "--listen", "127.0.0.1:0", "--log-level", "warn")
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

func (d *deployment) count(table string) (n int) {
	d.t.Helper()
	if err := d.db.Pool.QueryRow(d.t.Context(), `select count(*) from `+table).Scan(&n); err != nil {
		d.t.Fatal(err)
	}
	return n
}

// flow waits until events that are written from now on are handled, with every relay ready.
func (d *deployment) flow() {
	d.t.Helper()
	want := d.count("mesh.outbox") + 200
	meshtest.Await(d.t, "events to flow", func() bool { return d.count("handled") >= want })
	for _, r := range d.relays {
		if r != nil {
			r.probe.Await("/readyz", 200, "ready")
		}
	}
}

// roll replaces one process after the other.
func (d *deployment) roll(r release) {
	d.t.Helper()
	for i := range d.relays {
		if d.relays[i] != nil {
			d.stop(d.relays[i])
		}
		d.relays[i] = d.startRelay(r)
		d.flow()
	}
	for i := range d.services {
		if d.services[i] != nil {
			d.stop(d.services[i])
		}
		d.services[i] = d.startService(r)
		d.flow()
	}
}

// Events flow while programs are upgraded from 0.1 to this release, and rolled back again, on a schema that the
// newest one has migrated. None is lost, none has its effect twice, and no program refuses to work.
func TestSoakRollingDeploysToAndFroAcrossReleases(t *testing.T) {
	first, second, third, fourth, fifth, sixth, this, later := buildReleases(t)
	d := &deployment{t: t, db: clitest.NewSecuredDatabase(t), nats: meshtest.StartFirstReleaseRoles(t)}
	jetmesh := func(r release, args ...string) {
		t.Helper()
		execute(t, "", append([]string{filepath.Join(r.dir, "jetmesh")}, args...)...)
	}
	migrate := func(r release, command string) {
		t.Helper()
		jetmesh(r, "migrate", command, "--database-url", d.db.URL("relay"))
	}
	topology := func(r release) {
		t.Helper()
		jetmesh(r, "topology", "apply", "--nats-url", d.nats.URL(mesh.RoleAdmin))
	}
	migrate(first, "up")
	topology(first)
	d.db.Exec(grantsOfTheFirstRelease)
	d.db.Exec(`create table handled (id uuid primary key, written_by json, handled_by text); grant insert on handled to app`)

	d.services[0] = d.startService(first)
	d.roll(first)
	migrate(second, "up")
	topology(second)
	d.roll(second)
	migrate(third, "up")
	topology(third)
	d.roll(third)
	migrate(fourth, "up")
	topology(fourth)
	d.roll(fourth)
	migrate(fifth, "up")
	topology(fifth)
	d.roll(fifth)
	migrate(sixth, "up")
	topology(sixth)
	d.roll(sixth)
	migrate(this, "up")
	topology(this)
	d.flow()
	migrate(later, "up")
	d.flow()
	for _, r := range []release{first, second, third, fourth, fifth, sixth, this, later} {
		migrate(r, "validate")
		migrate(r, "up")
		topology(r)
	}
	for _, r := range []release{this, sixth, this, fifth, this, fourth, this, third, this, second, this, first, later, this, first} {
		t.Log("roll to", r.name)
		d.roll(r)
	}

	for _, s := range d.services {
		d.stop(s)
	}
	last := d.startService(first, "QUIET=yes")
	env := meshtest.WithPool(t, d.db.Pool)
	written := d.count("mesh.outbox")
	env.AwaitCount("dispatched", written)
	d.stop(last)
	for _, r := range d.relays {
		d.stop(r)
	}
	if handled := d.count("handled join mesh.outbox using (id)"); handled != written || d.count("handled") != written {
		t.Errorf("%d of %d events were handled", handled, written)
	}
	rows, err := d.db.Pool.Query(t.Context(), `select written_by #>> '{}' || ' to ' || handled_by, count(*) from handled group by 1 order by 1`)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	ways := map[string]int{}
	for rows.Next() {
		var way string
		var n int
		if err := rows.Scan(&way, &n); err != nil {
			t.Fatal(err)
		}
		ways[way] = n
	}
	t.Logf("%d events: %v", written, ways)
	for _, way := range []string{"first to this", "this to first", "second to this", "this to second", "third to this", "this to third",
		"fourth to this", "this to fourth", "fifth to this", "this to fifth", "sixth to this", "this to sixth",
		"first to later", "later to first", "this to later", "later to this"} {
		if ways[way] == 0 {
			t.Errorf("no event went from %s", way)
		}
	}
}
