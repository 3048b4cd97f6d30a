package lasterror

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func TestRemedyFitsTheError(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{
		fmt.Errorf("%w: %w", errNotConnected, nats.ErrMaxConnectionsExceeded):                        "max_connections",
		fmt.Errorf("%w: %w", errNotConnected, nats.ErrMaxAccountConnectionsExceeded):                 "max_connections",
		&pgconn.ConnectionError{Info: pgconn.ConnectionInfo{Host: "db"}, Phase: "dial", Err: io.EOF}: "see that Postgres runs",
		fmt.Errorf("bind durable: %w", &jetstream.APIError{ErrorCode: 10026}):                        "max_consumers",
	} {
		if got := remedyFor(err); !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want %s", err, got, want)
		}
	}
}
