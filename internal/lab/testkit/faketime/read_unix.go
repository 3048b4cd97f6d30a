//go:build unix

package faketime

import (
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

// read is like readWithin. With no time to wait it still returns what has arrived, which a passed deadline would not.
func read(socket net.Conn, p []byte, within time.Duration) (n int, err error) {
	if within > 0 {
		return readWithin(socket, p, within)
	}
	raw, err := socket.(syscall.Conn).SyscallConn()
	if err != nil {
		return 0, err
	}
	if closed := raw.Control(func(fd uintptr) { n, err = syscall.Read(int(fd), p) }); closed != nil {
		return 0, closed
	}
	switch {
	case err == syscall.EAGAIN:
		return 0, os.ErrDeadlineExceeded
	case err == nil && n == 0:
		return 0, io.EOF
	}
	return max(n, 0), err
}
