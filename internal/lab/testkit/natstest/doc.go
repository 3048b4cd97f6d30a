// Package natstest gives tests a NATS server with JetStream: in this process ([Start]), as a child process that can be
// killed, paused and restarted ([Child]), or as a cluster of three child processes ([Cluster]).
package natstest
