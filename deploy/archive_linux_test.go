//go:build full

package deploy_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"jetmesh"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/pgtest"
)

// inNetwork tells a test that it runs in a network of its own, and names the release's archive.
const inNetwork = "JETMESH_TEST_ARCHIVE"

// The section's commands name the usual ports, which other programs of this machine may have: so the test runs again in a
// network namespace, with its own Postgres and NATS. There the Go command must do with the modules that are here.
func TestInstallPageLeadsFromTheArchiveToAService(t *testing.T) {
	if archive := os.Getenv(inNetwork); archive != "" {
		followInstallPage(t, archive)
		return
	}
	t.Parallel()
	archive := artifact(t, ".tar.gz")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), inNetwork+"="+archive, "GOPROXY=off", "JETMESH_TEST_DATABASE_URL=")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if os.Getuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getuid(), HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.AmbientCaps = []uintptr{unix.CAP_NET_ADMIN}
	}
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("%v\n%s", err, out)
	}
}

func followInstallPage(t *testing.T, archive string) {
	if err := startLoopback(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Symlink(archive, filepath.Join(dir, filepath.Base(archive))); err != nil {
		t.Fatal(err)
	}
	for _, role := range []string{"RELAY", "HANDLER", "WEBHOOK", "ADMIN"} {
		t.Setenv("JETMESH_"+role+"_PASSWORD", "secret")
	}
	server, err := natsd.Start(natsd.Config{ConfigText: jetmesh.NATSConf, StoreDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := server.Stop(); err != nil {
			t.Error(err)
		}
	}()
	settings, err := os.ReadFile("jetmesh.env")
	if err != nil {
		t.Fatal(err)
	}
	database := regexp.MustCompile(`postgres://.*`)
	text := database.ReplaceAllLiteralString(string(settings), pgtest.URL(t, func(context.Context, string) error { return nil }))
	text = strings.ReplaceAll(text, "PASSWORD", "secret")
	if err := os.WriteFile(filepath.Join(dir, "jetmesh.env"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	name := strings.TrimSuffix(filepath.Base(archive), ".tar.gz")
	commands := regexp.MustCompile(`jetmesh_v[\d.]+_linux_amd64`).ReplaceAllLiteralString(productionCommands(t), name)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-e", "-x", "-c", commands)
	// A file: jetmesh serve, which the commands leave in the background, would hold a pipe open.
	log, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Dir = dir
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err = cmd.Run()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	out, readErr := os.ReadFile(log.Name())
	if err := errors.Join(err, readErr); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{"hello, world", "jetmesh " + strings.Split(name, "_")[1], `jetmesh_outbox_up{schema="mesh"} 1`, `"person.met"`} {
		if !strings.Contains(string(out), want) {
			t.Errorf("%q is missing in:\n%s", want, out)
		}
	}
}

// productionCommands are those of all blocks in the install page's section about the archive.
func productionCommands(t *testing.T) string {
	page, err := os.ReadFile("../docs/operating/install.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Archive\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var commands strings.Builder
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		commands.WriteString(block[1])
	}
	return commands.String()
}

func startLoopback() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	loopback.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback)
}
