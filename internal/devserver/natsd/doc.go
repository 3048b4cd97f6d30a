// Package natsd runs a NATS server with JetStream: inside this process ([Start]), or as a child process that can be
// killed, paused and restarted ([StartChild]).
//
// An in-process server installs no signal handlers, and Start returns a fatal error instead of exiting. The store
// folder is locked, because two servers on one folder would damage it and NATS does not prevent that.
package natsd
