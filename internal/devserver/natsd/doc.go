// Package natsd runs a NATS server with JetStream: inside this process (Start), or as
// a child process that can be killed, paused and restarted (StartChild).
//
// Inside the process, the server handles no signals, does not exit on a fatal error (Start returns it), and locks its store folder,
// which NATS itself does not (two servers on one folder damage it).
package natsd
