package marks

import (
	"context"
	"time"
)

// A Standing is what a keeper knows of its database after a comparison. It is zero before the first.
type Standing struct {
	id       string
	database string // as in [Loss]
	server   string
	lost     int64
}

// Standing returns the result of the last [Keeper.Sync] that succeeded.
func (k *Keeper) Standing() Standing { return k.standing }

// standing is that of the database once its mark is raised.
func (c *comparison) standing() Standing {
	s := Standing{id: c.nextID, database: c.database(), server: c.row.Server}
	if c.nextID == c.row.ID {
		s.lost = c.row.Lost
		if c.wentBack() {
			s.lost = max(s.lost, c.copy.Counter)
		}
	}
	return s
}

// HasLostMoreThan reports whether the database has had a loss that an earlier standing does not know of.
func (s Standing) HasLostMoreThan(earlier Standing) bool { return s.lost > earlier.lost }

// differsFrom reports whether the database may have lost commits since the keeper last looked.
func (s Standing) differsFrom(c *comparison) bool {
	return c.wentBack() || c.row.Lost > s.lost || s.server != "" && s.server != c.row.Server
}

// Holds compares the mark on one connection, and changes nothing. If it reports false, the keeper must sync.
func (s Standing) Holds(ctx context.Context, store Store, connection Database) (bool, error) {
	k := Keeper{Store: store, DB: connection, id: s.id}
	c, err := k.compare(ctx)
	if err != nil || s.differsFrom(&c) || c.changedServer() || len(c.forgotten()) > 0 {
		return false, err
	}
	if s != (Standing{}) {
		return true, nil
	}
	doubted, err := store.changeInDoubt(ctx, c.nextID) // from before the process has started
	return doubted == nil, err
}

// unapproved returns the lowest counter of each database's proven losses whose repair needs an approval.
func (all *Losses) unapproved() map[string]int64 {
	lowest := map[string]int64{}
	for _, l := range all.List {
		needed := l.Counter > 0 && !l.Tap && l.ApprovedAt.IsZero() && l.Proven() && l.Missing()
		if known := lowest[l.Database]; needed && (known == 0 || l.Counter < known) {
			lowest[l.Database] = l.Counter
		}
	}
	return lowest
}

// UnknownTo returns the counter of an unapproved loss of the database that is newer than a standing, or 0. It may be that
// of a clone.
func (all *Losses) UnknownTo(s Standing) int64 {
	if counter := all.unapproved()[s.database]; counter > s.lost {
		return counter
	}
	return 0
}

// Waiting returns the losses whose readers wait for an approval, in a process that has this standing and lets them wait.
// Any lost effect may concern a flow, since handlers start flows and write their events. An ordered subscriber is safe if
// it has had no event yet.
func (all *Losses) Waiting(s Standing) (list []*Loss) {
	if counter := all.unapproved()[s.database]; counter == 0 || counter > s.lost {
		return nil
	}
	for _, l := range all.List {
		concerned := l.IsFlow() || len(l.Parts) > 0 || l.Unmarked
		if l.Database == s.database && l.ApprovedAt.IsZero() && !l.Tap && concerned {
			list = append(list, l)
		}
	}
	return list
}

// noteWaits tells operators which readers the process stops.
func (all *Losses) noteWaits(s Standing, work []Work) {
	waiting := all.Waiting(s)
	if len(waiting) == 0 {
		return
	}
	canWait := map[string]bool{}
	for _, w := range work {
		canWait[w.Key()] = w.CanWait
	}
	for _, l := range waiting {
		l.Waits = l.Waits || canWait[l.Key()]
	}
}

// IsRepairedBy reports whether the relays still work on a proven loss of the database.
func (s Standing) IsRepairedBy(l *Loss) bool {
	return l.Database == s.database && l.Alarming() && l.Outstanding() > 0
}

// maxStandstill is how long timers wait for a repair that makes no progress.
const maxStandstill = 15 * time.Minute

// A Progress follows the repairs of one database, for whose lost effects its timers wait.
type Progress struct {
	left    int // the repairs' work at the latest look
	read    int // the rows that their scans had read then
	movedAt time.Time
}

// HoldsTimers returns the work that is left of some repairs, and whether timers still wait for it.
func (p *Progress) HoldsTimers(all Losses, counts func(*Loss) bool) (left int, holds bool) {
	read := 0
	for _, l := range all.List {
		if counts(l) {
			left += l.Outstanding()
			read += l.RowsRead()
		}
	}
	if left != p.left || read != p.read {
		*p = Progress{left: left, read: read, movedAt: time.Now()}
	}
	return left, left > 0 && time.Since(p.movedAt) < maxStandstill
}
