package engine

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
)

// KeepConnected opens a connection with connect, which usually calls [mesh.Connect], and passes it to run. If the connection
// is closed permanently, as a server does after a protocol error, KeepConnected opens another and calls run again. It
// closes every connection that it opens.
//
// It returns nil when ctx ends, the error of the first connect, or the result of run if the connection is still open.
// After a reconnect it also retries run while streams are missing or NATS is unreachable.
func KeepConnected(ctx context.Context, connect func() (*nats.Conn, error), run func(context.Context, *nats.Conn) error) error {
	const minDelay, maxDelay = 100 * time.Millisecond, 10 * time.Second
	first := true
	for b := retry.Start(minDelay, maxDelay); ctx.Err() == nil; b.Wait(ctx) {
		nc, err := connect()
		if err != nil && first {
			return err
		}
		if err == nil {
			err = run(ctx, nc)
			closed := nc.IsClosed() || errors.Is(err, nats.ErrConnectionClosed) || errors.Is(err, jetstream.ErrConnectionClosed)
			nc.Close()
			if !closed && ctx.Err() == nil {
				if topology, ok := errors.AsType[*meshtype.TopologyError](err); first || !(ok && topology.Missing || bus.Unreachable(err)) {
					return err
				}
				natsconn.Logger(nc).Warn().Err(err).Msg("cannot resume on a new NATS connection, retrying")
			}
		}
		first = false
		b.ResetAfter(maxDelay)
	}
	return nil
}
