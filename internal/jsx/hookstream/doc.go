// Package hookstream defines the names, subjects and NATS permissions of the two optional webhook streams: the
// endpoints' queues and the log of failed requests.
//
// A mesh whose NATS users have only the first release's permissions works without these streams.
package hookstream
