package bounds

import "time"

// Lengths in bytes. Names end up in subjects and durables, so they are short and plain.
const (
	MaxConsumer  = 64
	maxType      = 128
	MaxAggregate = 255
)

// MaxErrorText bounds the stored text of a handler's error: enough for a person, too little to fill a table.
const MaxErrorText = 2048

// WireReserve is kept free of a server's max_payload for the bytes that replays and dead letters add to the headers of an event.
const WireReserve = 4 << 10

// MaxWait keeps times that are reckoned from a setting far from overflow.
const MaxWait = 1000 * time.Hour

// Defaults of retries, for events and subscriptions alike.
const (
	DefaultMaxRetries  = 10
	DefaultBackoffBase = time.Second
	DefaultBackoffCap  = 10 * time.Minute
)
