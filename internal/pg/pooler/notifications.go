package pooler

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A Receiver gets a channel's notifications on a connection of a [Copy], even if the application has set OnNotification.
// pgx would then give them only to that hook. Like its connection, a Receiver is not safe for concurrent use.
type Receiver struct {
	conn     *pgx.Conn
	channel  string
	diverted []*pgconn.Notification
}

// receiverKey holds the Receiver in a connection's custom data.
const receiverKey = "jetmesh.receiver"

// NewReceiver keeps the channel's notifications from the application's hook. The caller runs LISTEN afterwards.
func NewReceiver(conn *pgx.Conn, channel string) *Receiver {
	r := &Receiver{conn: conn, channel: channel}
	conn.PgConn().CustomData()[receiverKey] = r
	return r
}

// Wait returns the channel's next notification, which may have arrived during a query.
func (r *Receiver) Wait(ctx context.Context) (*pgconn.Notification, error) {
	for len(r.diverted) == 0 {
		n, err := r.conn.WaitForNotification(ctx)
		if err != nil || n != nil && n.Channel == r.channel {
			return n, err
		}
	}
	n := r.diverted[0]
	r.diverted = r.diverted[1:]
	return n, nil
}

// diverting wraps an application's hook, which may be nil, so that it serves a connection's Receiver.
func diverting(hook pgconn.NotificationHandler) pgconn.NotificationHandler {
	if hook == nil {
		return nil
	}
	return func(conn *pgconn.PgConn, n *pgconn.Notification) {
		if r, ok := conn.CustomData()[receiverKey].(*Receiver); ok && n.Channel == r.channel {
			r.diverted = append(r.diverted, n)
			return
		}
		hook(conn, n)
	}
}

// divertNotifications wraps the hook after the application's BeforeConnect, which may set it.
func divertNotifications(cfg *pgxpool.Config) {
	before := cfg.BeforeConnect
	cfg.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) (err error) {
		if before != nil {
			err = before(ctx, c)
		}
		c.OnNotification = diverting(c.OnNotification)
		return err
	}
}
