package admin

import (
	"context"
	"encoding/json"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
)

const (
	outboxEvery = time.Minute
	outboxTTL   = 10 * time.Minute
)

// register tells the admin servers of other databases, about once a minute, which outbox this one reads and where its console is.
func (l *lookout) register(ctx context.Context, seen *sight) {
	if seen.relay.Source == "" || !seen.current(postgresServer, natsServer) {
		return
	}
	for _, o := range seen.outboxes {
		if o.Source == seen.relay.Source && o.ConsoleUrl == l.Console.URL && time.Since(o.SeenAt) < outboxEvery {
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	// A copy has no id of its own yet: it would announce its original's, or one that its first relay replaces.
	if id, err := l.Outbox.Read(ctx); err != nil || id.Source != seen.relay.Source {
		return
	}
	own := client.Outbox{Source: seen.relay.Source, ConsoleUrl: l.Console.URL, SeenAt: time.Now().UTC(), Name: l.Outbox.Name}
	data, err := json.Marshal(own)
	if err == nil {
		key := handler.OutboxKey + own.Source
		var revision uint64
		if _, revision, _, err = l.Bucket.Get(ctx, key); err == nil {
			_, err = l.Bucket.Put(ctx, key, data, revision, outboxTTL) // of two servers at once one will do
		}
	}
	if err != nil {
		l.log.Debug().Err(err).Msg("cannot announce this outbox to other consoles")
	}
}
