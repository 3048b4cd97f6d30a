// Package natsconn adds what a mesh needs to the NATS client: a connection that waits for its server and logs outages, and a
// JetStream interface whose requests fail at once when the server denies them, and within seconds when it does not answer.
// It knows nothing of events.
package natsconn
