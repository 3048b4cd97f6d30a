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
	"jetmesh/internal/jsx/natsconn"
	"jetmesh/internal/jsx/natsrights"
	"jetmesh/internal/retry"
)

// Connect opens a connection as a mesh needs it and applies opts after its own: it reconnects for ever, waits for a server
// that is not there yet, and keeps no buffer while it is disconnected. (With the client's default buffer a publish that its
// caller was told had failed is sent later all the same.) The caller closes the connection.
//
// A user in the URL that is named as those of nats.conf, <role> or <anything>-<role>, receives answers on
// _INBOX_<user>, as its permissions there say. Users of other names, and those that the URL does not name, receive them on
// _INBOX, unless opts hold another [nats.CustomInboxPrefix].
//
// Of several servers, separated by commas, those without a user get the first one's.
//
// If no server has accepted the connection after a second, a warning names the address and the cause, and the attempts
// go on. The warning goes to the logger of a mesh on the connection, or to stderr if there is no mesh yet. A
// [nats.ReconnectErrHandler] in opts replaces it.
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

// KeepConnected makes a connection with connect, usually by [Connect], and runs run on it. When the
// connection was closed permanently, which no setting prevents altogether (a server closes one for a
// protocol error), it makes another one and runs again. It closes the connections it made. It returns nil when ctx ends, and
// otherwise the result of run on a connection that is still open, or the error of the first connect. On a later connection it also
// runs again while streams are missing or NATS does not answer: a process that has run waits for both.
func KeepConnected(ctx context.Context, connect func() (*nats.Conn, error), run func(context.Context, *nats.Conn) error) error {
	const least, most = 100 * time.Millisecond, 10 * time.Second
	first := true
	for b := retry.Start(least, most); ctx.Err() == nil; b.Wait(ctx) {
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
		b.ResetAfter(most)
	}
	return nil
}

// KeyFrom is an option of [Connect] that proves who a user is by the key that lies in a folder of `jetmesh topology server`: for a
// service the user is "handler". The folder needs only ca.pem and the user's own key, as handler.nk.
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
