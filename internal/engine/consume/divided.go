package consume

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/obs/advice"
)

const (
	divisionWarnInterval = time.Hour
	// processesPerHeartbeat slows the check in a large mesh, since each process reads the records of all.
	processesPerHeartbeat = 20
	// identifyTimeout bounds how long busy pools may delay the process's record.
	identifyTimeout = 2 * time.Second
)

// An identifiableDatabase is a [sibling.Database] that can be asked who it is.
type identifiableDatabase interface {
	// Identify returns the inbox's present name, and the outbox's source id, or "" if the user may not read that. A
	// Shared database must not be asked.
	Identify(ctx context.Context) (inbox, source string, err error)
}

// A divisionWatch tells the other processes in which databases this one handles events, and warns if theirs differ.
type divisionWatch struct {
	pool     *Pool
	known    bool // some handler knows its database
	checkAt  time.Time
	warnedAt map[string]time.Time

	replicated map[string]bool      // the subscriptions that another process runs too
	answers    map[any]roster.Check // by the database's Identity
	askedAt    map[any]time.Time    // likewise
}

func newDivisionWatch(pool *Pool) *divisionWatch {
	return &divisionWatch{pool: pool, warnedAt: map[string]time.Time{}, replicated: map[string]bool{}, answers: map[any]roster.Check{}, askedAt: map[any]time.Time{}}
}

// update puts the databases that the handlers have learned into the record, and reports whether that changed it.
func (w *divisionWatch) update(p *roster.Process, subs []*Subscription) (changed bool) {
	for i, s := range subs {
		info := &p.Subscriptions[i]
		for r, db := range s.Databases {
			route, inbox := r.Consumer+" "+r.EventType, roster.Inbox{ID: db.Inbox(), Database: db.Name(), Checked: w.answers[db.Identity()]}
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

// identify asks the handlers' databases who they are, before the process stores its record. What a handler has learned
// is as old as its last event. A subscription that no other process runs cannot be divided, and costs no query.
func (w *divisionWatch) identify(ctx context.Context, p *roster.Process, subs []*Subscription) {
	if p.Stopping {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	for _, s := range subs {
		for _, db := range s.Databases {
			asked, ok := db.(identifiableDatabase)
			due := time.Since(w.askedAt[db.Identity()]) > roster.HeartbeatInterval/2
			if ok && due && w.replicated[s.Name] && !db.Shared() && db.Name() != "" && ctx.Err() == nil {
				w.ask(ctx, db.Identity(), asked)
			}
		}
	}
	w.update(p, subs)
}

// ask keeps the former answer after a failure, which the handlers report.
func (w *divisionWatch) ask(ctx context.Context, key any, db identifiableDatabase) {
	w.askedAt[key] = time.Now()
	before := w.pool.bus.Now().UTC()
	inbox, source, err := db.Identify(ctx)
	if err != nil {
		w.pool.bus.Log.Debug().Err(err).Msg("cannot identify the handlers' database")
		return
	}
	answer := w.answers[key]
	if answer.ID != inbox || answer.Source != source {
		answer = roster.Check{ID: inbox, Source: source, Since: w.pool.bus.Now().UTC()}
	}
	answer.At = before
	w.answers[key] = answer
}

// noteReplicas notes the subscriptions that other processes run too, and reports whether any is new.
func (w *divisionWatch) noteReplicas(own *roster.Process, processes []roster.Process) (found bool) {
	for _, s := range own.Subscriptions {
		replicated := slices.ContainsFunc(processes, func(p roster.Process) bool { return p.Instance != own.Instance && p.Subscription(s.Name) != nil })
		found = found || replicated && !w.replicated[s.Name]
		w.replicated[s.Name] = replicated
	}
	return found
}

// check is called after the process has stored its record. It returns true if it needs a newer record to decide.
func (w *divisionWatch) check(ctx context.Context, own *roster.Process) (again bool) {
	if !w.known || own.Stopping || time.Now().Before(w.checkAt) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, bus.DocumentTimeout)
	defer cancel()
	processes, err := w.pool.registry.Processes(ctx)
	if err != nil {
		w.pool.bus.Log.Debug().Err(err).Msg("cannot list the other processes of these subscriptions")
		return false
	}
	if w.noteReplicas(own, processes) {
		return true
	}
	w.checkAt = time.Now().Add(roster.HeartbeatInterval * time.Duration(len(processes)/processesPerHeartbeat))
	for name, division := range roster.Divisions(processes, w.pool.bus.Now()) {
		if own.Subscription(name) != nil && time.Since(w.warnedAt[name]) > divisionWarnInterval {
			w.warnedAt[name] = time.Now()
			advice.SeveralDatabases.Warn(&w.pool.bus.Log).Str("subscription", name).Strs("databases", division.Databases).
				Msg("one subscription runs on several databases, and each gets only some of its events: give each service a name of its own")
		}
	}
	return false
}
