package mesh

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/jsx/natsrights"
)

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
