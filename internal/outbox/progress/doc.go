// Package progress tells how far events have come, from Postgres alone. [Read] looks once, and a [Poller] waits.
package progress
