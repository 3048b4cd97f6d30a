//go:build !unix

package faketime

import (
	"net"
	"time"
)

func read(socket net.Conn, p []byte, within time.Duration) (int, error) {
	return readWithin(socket, p, max(within, time.Millisecond))
}
