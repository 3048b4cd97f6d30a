//go:build full

package delivery

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// A muteConn loses the first read of new rows among all connections that share lost.
type muteConn struct {
	net.Conn
	lost *atomic.Bool
}

func (c muteConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("r.seq > $2 and pg_relation_filenode")) && !c.lost.Swap(true) {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestRelayReplacesAReadConnectionThatDiedSilently(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		env.Tuning.ReadTimeout = 2 * time.Second
		var lost atomic.Bool
		r := fixture.RelayOn(t, env, pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) {
			dial := c.DialFunc
			c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				return muteConn{conn, &lost}, err
			}
		}))
		env.Handle(new(fixture.Sink).On("orders"))
		env.Run("relay", r.Run)
		meshtest.Await(t, "a read to be lost", lost.Load)
		env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	})
}

func TestRelayReadsOnlyWhereItHoldsTheLease(t *testing.T) {
	t.Parallel()
	promoted, former := meshtest.New(t), meshtest.New(t)
	err := fixture.OpenReadConn(t.Context(), fixture.RelayOn(t, promoted, promoted.Pool), fixture.RelayOn(t, former, former.Pool))
	if err == nil || !strings.Contains(err.Error(), "another database has taken over") {
		t.Errorf("a connection to the former primary: %v", err)
	}
}
