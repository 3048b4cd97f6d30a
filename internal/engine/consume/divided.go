package consume

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/roster"
)

const (
	divisionWarnInterval = time.Hour
	// processesPerHeartbeat slows the check in a large mesh, since each process reads the records of all.
	processesPerHeartbeat = 20
)

// A divisionWatch tells the other processes in which databases this one handles events, and warns if theirs differ. They may
// if several databases are older than the subscription's binding.
type divisionWatch struct {
	pool     *Pool
	known    bool // some handler knows its database
	checkAt  time.Time
	warnedAt map[string]time.Time
}

func newDivisionWatch(pool *Pool) *divisionWatch {
	return &divisionWatch{pool: pool, warnedAt: map[string]time.Time{}}
}

// update puts the handlers' databases and the waits for them into the record, and reports whether that must be stored now.
func (w *divisionWatch) update(p *roster.Process, subs []*Subscription) (changed bool) {
	var waits []roster.Wait
	for i, s := range subs {
		bound := w.pool.bindings[s.Name]
		if wait := bound.wait(); wait != nil {
			waits = append(waits, *wait)
		}
		info := &p.Subscriptions[i]
		for r, db := range s.Databases {
			inbox, known := bound.inbox(r)
			if !known {
				inbox = roster.Inbox{ID: db.Inbox(), Database: db.Name()}
			}
			if inbox.Database == "" {
				continue
			}
			if info.Inboxes == nil {
				info.Inboxes = map[string]roster.Inbox{}
			}
			before := info.Inboxes[r.key()]
			info.Inboxes[r.key()] = inbox
			changed = changed || before.ID != inbox.ID || before.Member != inbox.Member
			w.known = true
		}
	}
	changed = changed || !slices.Equal(waits, p.Waits)
	p.Waits = waits
	return changed
}

// withoutWaiting returns the record to store. Other processes and commands must not count on a subscription that waits.
func withoutWaiting(p roster.Process) roster.Process {
	p.Subscriptions = slices.DeleteFunc(slices.Clone(p.Subscriptions), func(s roster.SubscriptionInfo) bool {
		return slices.ContainsFunc(p.Waits, func(w roster.Wait) bool { return w.Subscription == s.Name })
	})
	return p
}

// check is called after the process has stored its record.
func (w *divisionWatch) check(ctx context.Context, own roster.Process) {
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
		if division.Unwanted && own.Subscription(name) != nil && time.Since(w.warnedAt[name]) > divisionWarnInterval {
			w.warnedAt[name] = time.Now()
			w.pool.bus.Log.Warn().Str("subscription", name).Strs("databases", division.Databases).Str("remedy", roster.ChooseRemedy(name)).
				Msg("one subscription runs on several databases, and each gets only some of its events")
		}
	}
}
