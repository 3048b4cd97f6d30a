package freeport

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// This range lies below the ephemeral ports that systems assign to outgoing connections.
const minPort, maxPort = 20000, 32000

// reserved holds a UDP socket for each port that Take returned. The socket keeps other callers of Take off the port
// until this process exits.
var (
	mu       sync.Mutex
	reserved []net.PacketConn
)

// Take returns a free TCP port on 127.0.0.1. No other call of Take, in any process, returns the same port until this
// process exits, so a server can restart on its port.
func Take() int {
	for {
		port := minPort + rand.IntN(maxPort-minPort)
		if reserve(port) {
			return port
		}
	}
}

func reserve(port int) bool {
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	mark, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		mark.Close()
		return false
	}
	l.Close()
	mu.Lock()
	defer mu.Unlock()
	reserved = append(reserved, mark) // otherwise the garbage collector would close the socket
	return true
}
