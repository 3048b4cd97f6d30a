package snapshot

import (
	"context"
	"encoding/json"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
)

const registerInterval = time.Minute

// Register stores this outbox's id and console URL in the bucket about once a minute, for the admin servers of other
// databases.
func (c *Cache) Register(ctx context.Context, snap *Snapshot) {
	if snap.Relay.Source == "" || !snap.IsCurrent(PostgresServer, NATSServer) {
		return
	}
	for _, o := range snap.Outboxes {
		if o.Source == snap.Relay.Source && o.ConsoleUrl == c.deps.Console.URL && time.Since(o.SeenAt) < registerInterval {
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	// A database copy that no operator has adopted has no id of its own yet. It must not register its original's id, or
	// an id that its first relay replaces.
	if snap.OwnID.Source != snap.Relay.Source {
		return
	}
	own := client.Outbox{Source: snap.Relay.Source, ConsoleUrl: c.deps.Console.URL, SeenAt: time.Now().UTC(), Name: c.deps.Outbox.Name}
	data, err := json.Marshal(peers.Registration{Outbox: own, Location: snap.OwnID.Location()})
	if err == nil {
		key := handler.OutboxKey + own.Source
		var revision uint64
		if _, revision, _, err = c.deps.Bucket.Get(ctx, key); err == nil {
			_, err = c.deps.Bucket.Put(ctx, key, data, revision, peers.RegistrationTTL) // if two servers write at once, either write is enough
		}
	}
	if err != nil {
		c.log.Debug().Err(err).Msg("cannot announce this outbox to other consoles")
	}
}
