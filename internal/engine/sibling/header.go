package sibling

import "github.com/nats-io/nats.go"

// A HeaderBuffer builds the headers of many messages in the same map. Most have the keys of the one before, in the same order:
// then only the values change, and the map is not touched. The zero value is ready for use by one goroutine.
type HeaderBuffer struct {
	header nats.Header
	keys   []string
	values [][]string // the map's, in the order of keys, and spare ones
	n      int        // entries that were set since the last Header
}

// Set adds an entry to the next header. It must not repeat a key.
func (b *HeaderBuffer) Set(key, value string) {
	if b.n == len(b.values) {
		b.values = append(b.values, make([]string, 1))
	}
	if b.n == len(b.keys) || b.keys[b.n] != key {
		b.cut()
		b.keys, b.header[key] = append(b.keys, key), b.values[b.n]
	}
	b.values[b.n][0] = value
	b.n++
}

// Header returns the entries that were set since its last call. The result is valid until the next Set, and must not be changed.
func (b *HeaderBuffer) Header() nats.Header {
	b.cut()
	b.n = 0
	return b.header
}

// cut removes what is left of the header before.
func (b *HeaderBuffer) cut() {
	if b.header == nil {
		b.header = nats.Header{}
	}
	for _, key := range b.keys[b.n:] {
		delete(b.header, key)
	}
	b.keys = b.keys[:b.n]
}
