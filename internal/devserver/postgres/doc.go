// Package postgres runs a private PostgreSQL server from the binaries that are
// installed on this machine, for development and for tests.
//
// The folder of a server:
//
//	Dir/lock          held by the process that called Start
//	Dir/running.lock  held by the server's processes themselves, so that a server
//	                  that outlives its owner is detected
//	Dir/password      the superuser's random password, mode 0600
//	Dir/postgres.log  the server's log, mode 0600
//	Dir/data          the cluster; created by rename, so it is complete or absent
//
// The server listens on 127.0.0.1 only, has no Unix socket, and asks every
// client for the password. The terminal's Ctrl-C does not reach it, so that its owner
// can drain first and then call Stop. On Linux it shuts down when its owner dies.
//
// PostgreSQL refuses to run as root. If this process is root, the server runs as the
// system user "postgres", who must be allowed to enter every folder above Dir.
package postgres
