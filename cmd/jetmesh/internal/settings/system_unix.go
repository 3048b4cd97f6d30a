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
	switch {
	case own == os.Getpid():
		return true
	case own == parent: // for `go run` and `go tool`: the shell names the typed program in $_
		return filepath.Base(env["_"]) == "go"
	}
	parents, err := unix.Getpgid(parent)
	return err == nil && parent > 1 && parents != own // later in a pipeline, but not orphaned by a script
}

func checkOwner(path string, info fs.FileInfo) error {
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != os.Geteuid() {
		return fmt.Errorf("%s belongs to another user", path)
	}
	return nil
}
