//go:build unix

package settings

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// startedAtPrompt tells a typed command from a line of a script, which inherits the terminal too. An interactive shell
// puts each command line into a new process group, whereas a script or make shares its group with its commands.
func startedAtPrompt(env map[string]string) bool {
	own, err := unix.Getpgid(0)
	if err != nil {
		return false
	}
	parent := os.Getppid()
	typed := filepath.Base(env["_"])
	switch {
	case own == os.Getpid():
		// A script that ends in `exec jetmesh` leads its group too. Bash and zsh then name the script in $_, or nothing.
		shell := filepath.Base(env["SHELL"])
		return typed == filepath.Base(os.Args[0]) || shell != "bash" && shell != "zsh"
	case own == parent:
		return typed == "go" // for `go run` and `go tool`
	}
	// A later command of a pipeline is a child of the shell. An orphan of a script has a parent in another session.
	parents, err := unix.Getpgid(parent)
	return err == nil && parents != own && parent > 1 && inOwnSession(parent)
}

func inOwnSession(pid int) bool {
	theirs, err := unix.Getsid(pid)
	own, _ := unix.Getsid(0) // it cannot fail for this process
	return err == nil && theirs == own
}

func checkOwner(path string, info fs.FileInfo) error {
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != os.Geteuid() {
		return fmt.Errorf("%s belongs to another user", path)
	}
	return nil
}
