package bounds

import "time"

// Maximum lengths of names, in bytes. Names end up in subjects and durables, so they are short and plain.
const (
	MaxConsumer  = 64
	maxType      = 128
	MaxAggregate = 255
)

// MaxErrorText limits the stored text of a handler's error, in bytes, so that errors cannot bloat a table.
const MaxErrorText = 2048

// WireReserve is kept free of a server's max_payload for the bytes that replays and dead letters add to the headers of
// an event.
const WireReserve = 4 << 10

// MaxWait limits duration settings, so that times computed from them cannot overflow.
const MaxWait = 1000 * time.Hour

// Defaults of retries, for events and subscriptions alike.
const (
	DefaultMaxRetries  = 10
	DefaultBackoffBase = time.Second
	DefaultBackoffCap  = 10 * time.Minute
)
