// Package hookstream defines the names, subjects and NATS permissions of the two optional webhook streams: the
// endpoints' queues and the log of failed requests.
//
// A mesh whose NATS users have only the permissions of release 0.1 works without these streams.
package hookstream
