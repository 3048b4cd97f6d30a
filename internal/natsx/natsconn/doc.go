// Package natsconn adapts the NATS client to the needs of a mesh. It knows nothing about events.
//
// [Connect] opens a connection that keeps reconnecting, and [LogOutages] logs its outages. [JS] wraps the JetStream
// interface, so that a request fails at once when the server denies it, and within seconds when the server does not
// respond. The package also reads the account's limits and the health of a stream's replicas.
package natsconn
