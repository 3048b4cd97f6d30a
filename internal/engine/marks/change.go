package marks

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
)

// checkedWithin is how long a running process takes at most to look for its notes on a new server.
const checkedWithin = 45 * time.Second

const runSeparator = "#"

// NewProcess returns a [Keeper.Process]. A process that is started again may have the same instance, but not its memory.
func NewProcess(instance string) string { return instance + runSeparator + uuid.NewString()[:8] }

// A Change is a database's move to another server, which may lack the last commits. It is in doubt until every process has
// found its last effects there.
type Change struct {
	Period
	Counter       int64            `json:"counter"`                 // the last one on the former server
	Subscriptions []string         `json:"subscriptions,omitempty"` // those that a repair would concern
	Unchecked     []string         `json:"unchecked,omitempty"`     // the processes that have not looked for their last effects
	Reaches       map[string]Reach `json:"reaches,omitempty"`       // by consumer, of the readers that can wait
}

// Doubted returns the change of server that was in doubt at the last [Keeper.Sync], or nil.
func (k *Keeper) Doubted() *Change { return k.doubted }

// IsDoubted reports whether a change of the database's server is still in doubt.
func (s Standing) IsDoubted(ctx context.Context, store Store) (bool, error) {
	c, err := store.changeInDoubt(ctx, s.id)
	return c != nil, err
}

func (s Store) changeInDoubt(ctx context.Context, markID string) (*Change, error) {
	all, err := s.Rewinds(ctx)
	if c := all.Changes[markID]; c.doubt(s.now()) != nil {
		return c, err
	}
	return nil, err
}

// Alarming reports whether effects may be lost that no process can name.
func (c *Change) Alarming(now time.Time) bool {
	return c.doubt(now) != nil && now.Sub(c.NoticedAt) > checkedWithin
}

// doubt returns the period whose commits may be lost, or nil. c may be nil.
func (c *Change) doubt(now time.Time) *Period {
	if c == nil || len(c.Unchecked) == 0 || now.Sub(c.NoticedAt) >= ReportRetention {
		return nil
	}
	return &c.Period
}

// noteChangeOfServer stores a change that the mark's copy does not show yet, and that this process has checked its work.
// A proven loss has an alarm of its own.
func (k *Keeper) noteChangeOfServer(ctx context.Context, c *comparison, work []Work, proven bool, now time.Time) error {
	var found *Change
	if c.changedServer() && !proven && !c.replaced {
		var err error
		if found, err = k.describeChange(ctx, c, now); err != nil {
			return err
		}
	}
	checked := !slices.ContainsFunc(work, func(w Work) bool { return w.Unlisted })
	return k.Store.changeRewinds(ctx, func(all *Rewinds) {
		stored := all.Changes[c.nextID]
		if stored != nil && checked {
			stored.Unchecked = slices.DeleteFunc(stored.Unchecked, func(process string) bool { return process == k.Process })
		}
		if found == nil || stored != nil && stored.Counter >= found.Counter {
			return
		}
		next := *found
		next.Unchecked = slices.DeleteFunc(slices.Clone(found.Unchecked), func(process string) bool { return checked && process == k.Process })
		if stored.doubt(now) != nil {
			next.Period = next.Including(&stored.Period)
			next.Reaches = maps.Clone(next.Reaches)
			maps.Copy(next.Reaches, stored.Reaches)
			next.Unchecked = slices.Compact(slices.Sorted(slices.Values(slices.Concat(next.Unchecked, stored.Unchecked))))
		}
		all.Changes[c.nextID] = &next
	})
}

// describeChange lists the processes whose last effects the mark does not cover.
func (k *Keeper) describeChange(ctx context.Context, c *comparison, now time.Time) (*Change, error) {
	change := &Change{Period: c.period(now), Counter: c.copy.Counter, Reaches: map[string]Reach{}}
	for _, r := range c.copy.Readers {
		if r.CanWait {
			change.Reaches[r.Consumer] = r.Reach
		}
	}
	for _, l := range c.losses(change.Period, c.copy.Counter) {
		if len(l.Parts) > 0 && !slices.Contains(change.Subscriptions, l.Subscription) {
			change.Subscriptions = append(change.Subscriptions, l.Subscription)
		}
	}
	listed, err := roster.List(ctx, k.Store.bucket, now)
	if err != nil {
		return nil, err
	}
	for _, process := range slices.Sorted(maps.Keys(c.copy.Processes)) {
		seenAt := now.Add(-roster.StaleAfter)
		if i := slices.IndexFunc(listed, func(p roster.Process) bool { return strings.HasPrefix(process, p.Instance+runSeparator) }); i >= 0 {
			seenAt = listed[i].SeenAt
		}
		const heartbeatDelay = 10 * time.Second
		diedBy := seenAt.Add(roster.HeartbeatInterval + heartbeatDelay)
		covered := diedBy.Before(c.copy.At) && c.copy.Processes[process].Before(c.copy.At) // the last raise came after its death
		if !covered {
			change.Unchecked = append(change.Unchecked, process)
		}
	}
	return change, nil
}

// noteProcess lists a process that has raised the mark. It drops those that have died: a running one raises it every hour.
func (m *mark) noteProcess(process string, now time.Time) {
	maps.DeleteFunc(m.Processes, func(_ string, raisedAt time.Time) bool { return now.Sub(raisedAt) > 2*restingInterval })
	if process == "" {
		return
	}
	if m.Processes == nil {
		m.Processes = map[string]time.Time{}
	}
	m.Processes[process] = now
}

// Leave notes that the process stops. One with unmarked work stays listed, as if it had died now.
func (k *Keeper) Leave(ctx context.Context, unmarked bool) error {
	if k.raisedAt.IsZero() {
		return nil
	}
	_, err := kv.Change(ctx, k.Store.bucket, floors.Mark.Key(k.id), func(m *mark, found bool) bool {
		if unmarked {
			m.noteProcess(k.Process, k.Store.now().UTC())
		} else {
			delete(m.Processes, k.Process)
		}
		return found
	})
	if err != nil || unmarked {
		return err
	}
	return k.Store.changeRewinds(ctx, func(all *Rewinds) {
		if c := all.Changes[k.id]; c != nil {
			c.Unchecked = slices.DeleteFunc(c.Unchecked, func(process string) bool { return process == k.Process })
		}
	})
}
