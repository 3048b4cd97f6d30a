//go:build full

package natsd_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/tier"
)

// parentOf makes the test binary the parent of a child server, whose store is in the folder that the variable names.
const parentOf = "JETMESH_NATSD_PARENT"

func init() { tier.RegisterChildMain(maybeParentMain) }

func maybeParentMain() {
	store := os.Getenv(parentOf)
	if store == "" || os.Getenv(natsd.ChildVariable) != "" {
		return
	}
	c, err := natsd.StartChild(context.Background(), os.Args[0],
		[]string{"-store", store, "-port", "-1"}, []string{natsd.ChildVariable + "=1"})
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println(c.Pid())
	<-c.Done()
	os.Exit(2)
}

func TestKilledChildKeepsWhatItAcknowledged(t *testing.T) {
	c := natstest.Child(t, "-sync-always")
	url, done := c.URL(), c.Done()
	js, str := stream(t, connect(t, url))
	publish(t, js, 100)
	c.Kill()
	c.Kill()
	<-done
	if err := c.Stop(); err != nil {
		t.Errorf("Stop after Kill: %v", err)
	}
	if err := c.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	if c.URL() != url {
		t.Errorf("URL %s after Restart, want %s", c.URL(), url)
	}
	// The client comes back by itself. What it sends before it has noticed the kill is lost.
	for deadline := time.Now().Add(2 * time.Minute); js.Conn().Stats().Reconnects == 0 || !js.Conn().IsConnected(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the client did not reconnect before the deadline")
		}
	}
	publish(t, js, 1)
	if n := messages(t, str); n != 101 {
		t.Errorf("%d messages, want 101", n)
	}
}

func TestRestartOfARunningChild(t *testing.T) {
	c := natstest.Child(t)
	before, pid := c.Done(), c.Pid()
	if err := c.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	<-before
	if c.Pid() == pid {
		t.Errorf("pid is still %d after Restart, want a new process", pid)
	}
	if err := connect(t, c.URL()).Flush(); err != nil {
		t.Error(err)
	}
}

func TestPausedChild(t *testing.T) {
	c := natstest.Child(t)
	nc := connect(t, c.URL())
	if err := c.Pause(); err != nil {
		t.Fatal(err)
	}
	if err := nc.FlushTimeout(50 * time.Millisecond); err == nil {
		t.Error("a paused server answers")
	}
	if err := c.Resume(); err != nil {
		t.Fatal(err)
	}
	if err := nc.Flush(); err != nil {
		t.Errorf("after Resume: %v", err)
	}
	if err := c.Pause(); err != nil {
		t.Fatal(err)
	}
	if err := c.Stop(); err != nil {
		t.Errorf("Stop of a paused child: %v", err)
	}
	if c.Pause() == nil || c.Resume() == nil {
		t.Error("paused or resumed a child that has ended")
	}
}

func TestChildThatDoesNotStart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "nats.conf")
	if err := os.WriteFile(file, []byte("prot: 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	env := []string{natsd.ChildVariable + "=1"}
	for _, test := range []struct {
		args []string
		want string
	}{
		{[]string{"-bogus"}, "bogus"},
		{[]string{"-store", t.TempDir(), "more"}, "more"},
		{[]string{"-port", "-1"}, "StoreDir"},
		{[]string{"-store", t.TempDir(), "-cluster-port", "1"}, "name of the Cluster"},
		{[]string{"-store", t.TempDir(), "-cluster", "c", "-cluster-port", "1", "-routes", "nats://h:1"}, "ServerName"},
		{[]string{"-store", t.TempDir(), "-cluster", "c", "-name", "n", "-routes", "nats://h:1"}, "Port"},
		{[]string{"-store", t.TempDir(), "-cluster", "c", "-name", "n", "-cluster-port", "1"}, "Routes"},
		{[]string{"-store", t.TempDir(), "-cluster", "c", "-name", "n", "-cluster-port", "1", "-routes", "h:1,nats://h"}, "nats://host:port"},
		{[]string{"-store", t.TempDir(), "-config", file}, "prot"},
		{[]string{"-store", t.TempDir(), "-config", file + "x"}, "no such file"},
	} {
		c, err := natsd.StartChild(t.Context(), os.Args[0], test.args, env)
		if err == nil {
			c.Kill()
			t.Errorf("the child started with %q, want an error", test.args)
		} else if !strings.Contains(err.Error(), test.want) {
			t.Errorf("error %q does not say %q", err, test.want)
		}
	}
	if _, err := natsd.StartChild(t.Context(), filepath.Join(t.TempDir(), "none"), nil, nil); err == nil {
		t.Error("started a program that does not exist")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := natsd.StartChild(ctx, "sleep", []string{"1000"}, nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("StartChild of a program that never gets ready: got %v, want context.DeadlineExceeded", err)
	}
}

func TestChildReadsItsConfiguration(t *testing.T) {
	file := filepath.Join(t.TempDir(), "nats.conf")
	if err := os.WriteFile(file, []byte("authorization { token: secret }"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := natstest.Child(t, "-config", file)
	if err := connect(t, strings.Replace(c.URL(), "//", "//secret@", 1)).Flush(); err != nil {
		t.Error(err)
	}
}

func TestChildEndsWithItsParent(t *testing.T) {
	parent := exec.Command(os.Args[0])
	parent.Env = append(os.Environ(), parentOf+"="+t.TempDir())
	out, err := parent.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	line := make([]byte, 100)
	n, _ := out.Read(line)
	child, err := strconv.Atoi(string(bytes.TrimSpace(line[:n])))
	_ = parent.Process.Kill()
	_ = parent.Wait()
	if err != nil {
		t.Fatalf("the parent printed %q, want its child's pid", line[:n])
	}
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(time.Millisecond) {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", child))
		if err != nil || bytes.Contains(stat, []byte(") Z ")) { // who buries orphans may be slow
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the child is still there")
		}
	}
}
