package consume

import (
	"context"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/obs/advice"
)

const (
	divisionWarnInterval = time.Hour
	// processesPerHeartbeat slows the check in a large mesh, since each process reads the records of all.
	processesPerHeartbeat = 20
)

// A divisionWatch tells the other processes in which databases this one handles events, and warns if theirs differ.
type divisionWatch struct {
	pool     *Pool
	known    bool // some handler knows its database
	checkAt  time.Time
	warnedAt map[string]time.Time
}

// update puts the databases that the handlers have learned into the record, and reports whether that changed it.
func (w *divisionWatch) update(p *roster.Process, subs []*Subscription) (changed bool) {
	for i, s := range subs {
		info := &p.Subscriptions[i]
		for r, db := range s.Databases {
			route, inbox := r.Consumer+" "+r.EventType, roster.Inbox{ID: db.Inbox(), Database: db.Name()}
			if inbox.Database == "" || info.Inboxes[route] == inbox {
				continue
			}
			if info.Inboxes == nil {
				info.Inboxes = map[string]roster.Inbox{}
			}
			info.Inboxes[route] = inbox
			changed = true
		}
	}
	w.known = w.known || changed
	return changed
}

// check is called after the process has stored its record.
func (w *divisionWatch) check(ctx context.Context, own *roster.Process) {
	if !w.known || own.Stopping || time.Now().Before(w.checkAt) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, bus.DocumentTimeout)
	defer cancel()
	processes, err := w.pool.registry.Processes(ctx)
	if err != nil {
		w.pool.bus.Log.Debug().Err(err).Msg("cannot list the other processes of these subscriptions")
		return
	}
	w.checkAt = time.Now().Add(roster.HeartbeatInterval * time.Duration(len(processes)/processesPerHeartbeat))
	for name, division := range roster.Divisions(processes, w.pool.bus.Now()) {
		if own.Subscription(name) != nil && time.Since(w.warnedAt[name]) > divisionWarnInterval {
			w.warnedAt[name] = time.Now()
			advice.SeveralDatabases.Warn(&w.pool.bus.Log).Str("subscription", name).Strs("databases", division.Databases).
				Msg("one subscription runs on several databases, and each gets only some of its events: give each service a name of its own")
		}
	}
}
