package mesh

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/natsrights"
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
