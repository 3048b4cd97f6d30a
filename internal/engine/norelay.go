package engine

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/retry"
)

const (
	relayCheckInterval = 30 * time.Second
	relayCheckTimeout  = 5 * time.Second
)

// reportMissingRelays tells operators of the handlers' and schedules' databases that have events and never had a relay.
// NATS knows an outbox only through its relay, so nothing else would. It returns once each database has had one.
func (e *Engine) reportMissingRelays(ctx context.Context) {
	m := e.mesh
	unknown := map[any]handlerdb.Database{}
	for _, s := range m.Added() {
		if db := Database(s); db != nil && !db.Shared() {
			unknown[db.Identity()] = db
		}
	}
	if len(unknown) == 0 || e.WaitStarted(ctx) != nil {
		return
	}
	var missing lasterror.Tasks
	reporter := lasterror.Reporter{
		Report: lasterror.Report{Instance: m.Instance(), Role: lasterror.Writer}, Conn: m.Conn(), Tasks: &missing,
		Bucket: kv.Open(m.JetStream(), m.Names.FloorsBucket()), Now: m.Now,
	}
	defer reporter.Start()()
	warned := map[string]bool{}
	for range retry.Every(ctx, relayCheckInterval) {
		for identity, db := range unknown {
			checking, cancel := context.WithTimeout(ctx, relayCheckTimeout)
			state, err := db.RelayState(checking)
			cancel()
			switch {
			case err != nil: // the handlers report the faults of their database
			case state.HadRelay:
				missing.Note(state.Outbox, nil)
				delete(unknown, identity)
			case state.HasEvents:
				missing.Note(state.Outbox, fmt.Errorf("%s has events or schedules, but %w", state.Outbox, lasterror.ErrNoRelay))
				if !warned[state.Outbox] {
					warned[state.Outbox] = true
					m.Logger().Warn().Str("outbox", state.Outbox).Msg("a database has events or schedules, but has never had a relay")
				}
			}
		}
		if len(unknown) == 0 {
			return
		}
	}
}
