//go:build unix

// Command worker is one process of the drill's workload: a writer, a handler, or a part of the reference application.
// The drill starts it, injects faults into it, and reads its journal.
//
// It connects to JETMESH_DATABASE_URL and JETMESH_NATS_URL, and exits on SIGTERM.
package main
