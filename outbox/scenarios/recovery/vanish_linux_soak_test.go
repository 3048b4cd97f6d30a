//go:build full && soak && linux

package recovery

import (
	"context"
	"net"
	"testing"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// A filter makes the writer's own socket drop every packet, so that even its kernel seems to be gone.
func TestSoakKeyOfAVanishedWriterIsFreed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var socket *net.TCPConn
	writer := pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) {
		c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, network, address)
			socket, _ = conn.(*net.TCPConn)
			return conn, err
		}
	})
	tx, err := writer.Begin(t.Context())
	requireNoError(t, err)
	event := meshtest.Event("orders")
	event.IdempotencyKey = "order:1"
	_, err = outbox.New(nil).Write(t.Context(), tx, event)
	requireNoError(t, err)
	pid := tx.Conn().PgConn().PID()
	raw, err := socket.SyscallConn()
	requireNoError(t, err)
	requireNoError(t, raw.Control(func(fd uintptr) {
		dropAll := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &dropAll})
	}))
	defer tx.Rollback(t.Context())
	defer socket.Close()
	requireNoError(t, err)

	meshtest.Await(t, "Postgres to end the session", func() bool {
		return scan[bool](t, env, `select not exists (select from pg_stat_activity where pid = $1)`, pid)
	})
	if env.Write(event)[0].Existed {
		t.Error("the key is still taken")
	}
}
