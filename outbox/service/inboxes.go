package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/engine"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

const inboxCheckTimeout = 5 * time.Second

// checkInboxes returns an error if a transactional handler's database does not exist, or is not migrated. Any other
// failure may pass, so the handlers start, and their events wait.
func checkInboxes(ctx context.Context, subs []mesh.Subscription) error {
	ctx, cancel := context.WithTimeout(ctx, inboxCheckTimeout)
	defer cancel()
	for _, sub := range subs {
		db := engine.Database(sub)
		if db == nil || engine.IsTask(sub) || db.Shared() {
			continue
		}
		err := db.Check(ctx)
		switch {
		case anydriver.SQLState(err) == pgerrcode.InvalidCatalogName:
			return fmt.Errorf("service: subscriber %s: check the database's name in its URL: %w", sub.Name, err)
		case errors.As(err, new(*store.SchemaError)):
			return fmt.Errorf("service: subscriber %s: %w", sub.Name, err)
		case anydriver.IsUnreachable(err):
			return nil
		}
	}
	return nil
}
