package snapshot

import (
	"context"
	"encoding/json"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
)

const (
	registerInterval = time.Minute
	registrationTTL  = 10 * time.Minute
)

// Register stores this outbox's id and console URL in the bucket about once a minute, for the admin servers of other
// databases.
func (l *Cache) Register(ctx context.Context, seen *Snapshot) {
	if seen.Relay.Source == "" || !seen.IsCurrent(PostgresServer, NATSServer) {
		return
	}
	for _, o := range seen.Outboxes {
		if o.Source == seen.Relay.Source && o.ConsoleUrl == l.deps.Console.URL && time.Since(o.SeenAt) < registerInterval {
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	// An unadopted copy has no id of its own yet. It must not register its original's id, or an id that its first relay
	// replaces.
	if id, err := l.deps.Outbox.Read(ctx); err != nil || id.Source != seen.Relay.Source {
		return
	}
	own := client.Outbox{Source: seen.Relay.Source, ConsoleUrl: l.deps.Console.URL, SeenAt: time.Now().UTC(), Name: l.deps.Outbox.Name}
	data, err := json.Marshal(own)
	if err == nil {
		key := handler.OutboxKey + own.Source
		var revision uint64
		if _, revision, _, err = l.deps.Bucket.Get(ctx, key); err == nil {
			_, err = l.deps.Bucket.Put(ctx, key, data, revision, registrationTTL) // if two servers write at once, either write is enough
		}
	}
	if err != nil {
		l.log.Debug().Err(err).Msg("cannot announce this outbox to other consoles")
	}
}
