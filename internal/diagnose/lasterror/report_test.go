package lasterror

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func TestRemedyNamesTheLimitOfNATS(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{
		fmt.Errorf("%w: %w", errNotConnected, nats.ErrMaxConnectionsExceeded):        "max_connections",
		fmt.Errorf("%w: %w", errNotConnected, nats.ErrMaxAccountConnectionsExceeded): "max_connections",
		fmt.Errorf("bind durable: %w", &jetstream.APIError{ErrorCode: 10026}):        "max_consumers",
	} {
		if got := remedyFor(err); !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want %s", err, got, want)
		}
	}
}
