package streamread

import "github.com/nats-io/nats.go/jetstream"

// Batch is the size of a pull request for want messages. A server with max_request_batch writes that limit into each consumer,
// and refuses larger requests.
func Batch(c jetstream.Consumer, want int) int {
	if limit := c.CachedInfo().Config.MaxRequestBatch; limit > 0 {
		return min(want, limit)
	}
	return want
}
