// Package hookstream defines the names, subjects and NATS permissions of the two streams that only the roles webhook
// and admin use: the endpoints' queues and the log of failed requests.
package hookstream
