//go:build full

package freeport

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
)

const childVariable = "JETMESH_TEST_PORT"

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) != "" {
		fmt.Println(Take())
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// A server that another process has stopped for a moment keeps its port.
func TestPortIsReservedUntilItsProcessExits(t *testing.T) {
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), childVariable+"=1")
	in, err := child.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	var port int
	if _, err := fmt.Fscan(out, &port); err != nil {
		t.Fatal(err)
	}
	if reserve(port) {
		t.Errorf("port %d of another process can be taken", port)
	}
	in.Close()
	if err := child.Wait(); err != nil {
		t.Fatal(err)
	}
	if !reserve(port) {
		t.Errorf("port %d of a process that has ended cannot be taken", port)
	}
}
