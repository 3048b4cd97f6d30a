package natstest

import (
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
)

// StartSmallBatches is like Start, but the server rejects pull requests for more than two messages.
func StartSmallBatches(tb testing.TB) (*natsd.Server, *nats.Conn) {
	tb.Helper()
	s := Run(tb, natsd.Config{ConfigText: []byte("jetstream { max_memory_store: 64MB, max_file_store: 4GB, limits { max_request_batch: 2 } }")})
	nc, err := s.Conn()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(nc.Close)
	return s, nc
}
