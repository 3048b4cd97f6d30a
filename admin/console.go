package admin

import (
	"context"
	"encoding/json"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/obs/version"
)

const (
	outboxKey   = "outbox." // and the outbox's id, in the bucket mesh-admin
	outboxEvery = time.Minute
	outboxTTL   = 10 * time.Minute
)

// register tells the admin servers of other databases, about once a minute, which outbox this one reads and where its console is.
func (l *lookout) register(ctx context.Context, seen *sight) {
	if seen.relay.Source == "" || !seen.current(postgresServer, natsServer) {
		return
	}
	for _, o := range seen.outboxes {
		if o.Source == seen.relay.Source && o.ConsoleUrl == l.s.console.URL && time.Since(o.SeenAt) < outboxEvery {
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	// A copy has no id of its own yet: it would announce its original's, or one that its first relay replaces.
	if id, err := l.s.Jobs.own.read(ctx); err != nil || id.Source != seen.relay.Source {
		return
	}
	own := client.Outbox{Source: seen.relay.Source, ConsoleUrl: l.s.console.URL, SeenAt: time.Now().UTC(), Name: l.s.Jobs.own.name}
	data, err := json.Marshal(own)
	if err == nil {
		key := outboxKey + own.Source
		var revision uint64
		if _, revision, _, err = l.s.bucket.Get(ctx, key); err == nil {
			_, err = l.s.bucket.Put(ctx, key, data, revision, outboxTTL) // of two servers at once one will do
		}
	}
	if err != nil {
		l.log.Debug().Err(err).Msg("cannot announce this outbox to other consoles")
	}
}

// outboxes lists the outboxes that have an admin server.
func (s *service) outboxes(ctx context.Context) ([]client.Outbox, error) {
	list := []client.Outbox{}
	err := s.bucket.All(ctx, outboxKey+"*", func(_ string, data []byte, _ uint64) {
		var o client.Outbox
		if json.Unmarshal(data, &o) == nil {
			list = append(list, o)
		}
	})
	return list, err
}

// getMe answers the operation.
func (s *service) getMe(ctx context.Context, _ in[none, none]) (out, error) {
	who := actorOf(ctx)
	me := client.Me{Name: who.Name, Permissions: []string{"*"}, Mesh: s.Mesh.Names.Prefix(), Version: version.Read().Version, Environment: s.console.Environment,
		ConsoleUrl: s.console.URL, HiddenFields: s.console.HiddenFields, TraceUrl: s.console.TraceURL, RunbookUrl: s.console.RunbookURL}
	if who.token != nil {
		me.Permissions, me.ExpiresAt = who.token.Permissions, who.token.ExpiresAt
	}
	if t := tenantOf(ctx); t != nil {
		me = client.Me{Name: me.Name, Permissions: me.Permissions, ExpiresAt: me.ExpiresAt, Tenant: t.Name}
	}
	return out{Body: me}, nil
}
