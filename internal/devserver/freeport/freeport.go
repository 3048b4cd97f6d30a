// Package freeport finds ports for servers that are stopped and started again.
package freeport

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// They lie below the ranges from which systems choose ports for outgoing connections.
const from, to = 20000, 32000

// reserved are UDP sockets that lock this process's ports against other callers of Take until it exits.
var (
	mu       sync.Mutex
	reserved []net.PacketConn
)

// Take returns a TCP port of 127.0.0.1 that is free, and that no other call returns, in any process, until this one has ended: a
// server that is away for a moment finds its port again.
func Take() int {
	for {
		port := from + rand.IntN(to-from)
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
	reserved = append(reserved, mark) // or the garbage collector would close it
	return true
}
