//go:build unix

package postgres

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"jetmesh/internal/devserver/child"
)

func supported() error { return nil }

// attributes returns [child.Attributes], plus the credentials of the server's user if this process is root.
func attributes(o *systemUser, death syscall.Signal) *syscall.SysProcAttr {
	attr := child.Attributes(death)
	if o.dropRoot {
		attr.Credential = &syscall.Credential{Uid: uint32(o.uid), Gid: uint32(o.gid)}
	}
	return attr
}

// killWithChildren kills the postmaster and its children at once. It ignores errors, since signals fail only for
// processes that have exited.
func killWithChildren(postmaster *os.Process) {
	// A stopped postmaster reaps no children, so no PID in the list can be reused. A child that was just starting exits
	// when it finds the postmaster gone.
	_ = postmaster.Signal(syscall.SIGSTOP)
	family := children(postmaster.Pid)
	_ = postmaster.Kill()
	for _, pid := range family {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}

func ownerOf(info fs.FileInfo) (uid, gid int) {
	stat := info.Sys().(*syscall.Stat_t)
	return int(stat.Uid), int(stat.Gid)
}

var errRunning = errors.New("processes of a server are still there")

// lockRunning takes the lock that the server's processes inherit. An flock belongs to the open file, not to a process,
// so the lock lasts until the last of those processes exits.
func lockRunning(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, errRunning
		}
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return f, nil
}
