package mesh

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/natsrights"
	"jetmesh/internal/retry"
)

// Connect opens a NATS connection for a mesh. It reconnects forever, waits for a server that is not up yet, and has no
// reconnect buffer, which could send a message after it was reported as failed. opts override these settings. The
// caller closes the connection.
//
// If the URL's user is named as in nats.conf, <role> or <anything>-<role>, replies arrive on _INBOX_<user>, as that
// user's permissions require. Otherwise they arrive on _INBOX, unless opts set [nats.CustomInboxPrefix].
//
// urls may list several servers, separated by commas. A URL without a user inherits the first URL's user.
//
// If no server has accepted the connection after a second, Connect logs a warning with the address and the cause, and
// keeps trying. The warning goes to the logger of a mesh on the connection, or to slog.Default() if there is no mesh yet. A
// [nats.ReconnectErrHandler] in opts replaces the warning.
func Connect(urls string, opts ...nats.Option) (*nats.Conn, error) {
	if user := natsconn.UserOf(urls); isRoleUser(user) {
		opts = append([]nats.Option{nats.CustomInboxPrefix(natsrights.InboxOf(user))}, opts...)
	}
	return natsconn.Connect(urls, opts...)
}

func isRoleUser(user string) bool {
	return bounds.Only(user, func(c byte) bool { return c != '.' && c != '*' && c != '>' && c > ' ' }) && slices.ContainsFunc(append(Roles(), RoleReceiver), func(r Role) bool {
		return user == string(r) || strings.HasSuffix(user, "-"+string(r))
	})
}

// KeepConnected opens a connection with connect, which usually calls [Connect], and passes it to run. If the connection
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
				if topology, ok := errors.AsType[*TopologyError](err); first || !(ok && topology.Missing || bus.Unreachable(err)) {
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

// KeyFrom returns an option for [Connect] that authenticates user with an nkey from dir, a folder written by `jetmesh
// topology server`. A service's user is "handler". The folder needs only ca.pem and the user's own key, such as
// handler.nk.
func KeyFrom(dir, user string) (nats.Option, error) {
	ca, seed := filepath.Join(dir, "ca.pem"), filepath.Join(dir, user+".nk")
	if _, err := os.Stat(ca); err != nil {
		return nil, fmt.Errorf("mesh: the server's CA certificate: %w", err)
	}
	key, err := nats.NkeyOptionFromSeed(seed)
	if err != nil {
		return nil, fmt.Errorf("mesh: the key of user %s: %w", user, err)
	}
	return func(o *nats.Options) error {
		return errors.Join(nats.RootCAs(ca)(o), key(o), nats.CustomInboxPrefix(natsrights.InboxOf(user))(o))
	}, nil
}
