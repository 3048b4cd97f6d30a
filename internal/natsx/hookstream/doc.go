// Package hookstream defines the names, subjects and NATS permissions of the two optional webhook streams: the
// endpoints' queues and the log of failed requests.
//
// A mesh works without these streams, so its NATS users need no permissions for them until they exist.
package hookstream
