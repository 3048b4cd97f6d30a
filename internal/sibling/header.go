package sibling

import "github.com/nats-io/nats.go"

// A HeaderBuffer builds the headers of many messages in the same memory. The zero value is ready for [HeaderBuffer.Reset].
type HeaderBuffer struct {
	Header nats.Header // valid until the next Reset
	values []string
}

// Reset begins a header of about n entries.
func (b *HeaderBuffer) Reset(n int) {
	if b.Header == nil {
		b.Header, b.values = make(nats.Header, n), make([]string, 0, n)
	}
	clear(b.Header)
	b.values = b.values[:0]
}

// Set adds an entry.
func (b *HeaderBuffer) Set(key, value string) {
	n := len(b.values)
	b.values = append(b.values, value)
	b.Header[key] = b.values[n : n+1 : n+1]
}
