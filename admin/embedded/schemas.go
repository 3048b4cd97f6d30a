package embedded

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// watchOtherSchemas reports a client that lacks WithSchema. It cannot be refused at the start: a program may keep only
// its inbox in another schema, or run a relay for it.
func (s *Server) watchOtherSchemas(ctx context.Context, m *mesh.Mesh) (stop func()) {
	report := lasterror.Report{Role: lasterror.Writer,
		Remedy: fmt.Sprintf("make the service's clients with WithSchema(%q), or run a relay for their schema in Config.Workers", s.cfg.Schema)}
	find := func(ctx context.Context) string {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		asked := map[any]bool{}
		for _, sub := range s.cfg.Subscriptions {
			user := "subscriber " + sub.Name
			if engine.IsTask(sub) {
				user = "Recur"
			}
			db := engine.Database(sub)
			if db == nil {
				continue
			}
			schema, _, _ := strings.Cut(db.Inbox(), "@")
			if schema == string(s.cfg.Schema) || db.Shared() || asked[db.Identity()] {
				continue
			}
			asked[db.Identity()] = true
			if s.missesEventsOf(ctx, m, db, schema) {
				return fmt.Sprintf("%s has a client on schema %s, whose events never reach this service: Config.Schema is %s", user, schema, s.cfg.Schema)
			}
		}
		return ""
	}
	return s.watchLasting(ctx, report, find, func(problem string) {
		s.cfg.Logger.Warn().Str("error", problem).Str("remedy", report.Remedy).Msg("a client's schema differs from Config.Schema")
	})
}

// missesEventsOf reports whether db is in this service's database and has events, but no relay on the embedded NATS.
// After an error it returns false, since the handlers report the faults of their servers.
func (s *Server) missesEventsOf(ctx context.Context, m *mesh.Mesh, db handlerdb.Database, schema string) bool {
	state, err := db.RelayState(ctx)
	if err != nil || !state.HasEvents {
		return false
	}
	var database string
	err = readcommitted.DB{Pool: s.cfg.DB}.QueryRow(ctx, `select current_database()::text`).Scan(&database)
	if err != nil || state.Outbox != database+"."+schema {
		return false
	}
	_, err = m.JetStream().Consumer(ctx, m.Names.OutcomesStream(), m.Names.OutcomesDurable(state.Source))
	return errors.Is(err, jetstream.ErrConsumerNotFound)
}
