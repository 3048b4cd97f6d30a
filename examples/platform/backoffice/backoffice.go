// Package backoffice is two services beside the platform, each with a database and an outbox of its own. Their handlers
// write further events, so a paid order crosses three outboxes:
//
//	mall.order.status-changed ─▶ billing ─▶ billing.invoice.issued ─▶ logistics ─▶ logistics.parcel.packed
//	                                                                            ─▶ logistics.pickup.requested ─▶ carrier
//	carrier ─▶ logistics.parcel.shipped ─▶ postage ─▶ billing.postage.booked
//
// The events of an order have its id as their aggregate id, so `jetmesh trace` finds them in each outbox.
package backoffice

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Store is the database of one service.
type Store struct {
	DB     *pgxpool.Pool
	Schema outbox.Schema // of its outbox
}

func (s Store) box() outbox.Client[pgx.Tx] { return outbox.New(s.DB).WithSchema(s.Schema) }

func (s Store) publish(ctx context.Context, tx pgx.Tx, e mesh.Event) error {
	_, err := s.box().Publish(ctx, tx, e)
	return err
}

// work stands in for a handler's own work, which takes between one and two times the duration.
func work(ctx context.Context, least time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(least + rand.N(least)):
		return nil
	}
}
