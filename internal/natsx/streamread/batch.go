package streamread

import "github.com/nats-io/nats.go/jetstream"

// BatchSize returns the size of a pull request: want, capped at the consumer's max_request_batch. A server with that
// limit writes it into each consumer and rejects larger requests.
func BatchSize(c jetstream.Consumer, want int) int {
	if limit := c.CachedInfo().Config.MaxRequestBatch; limit > 0 {
		return min(want, limit)
	}
	return want
}
