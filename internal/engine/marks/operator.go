package marks

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

// An Inspection is what a database's mark tells an operator.
type Inspection struct {
	Database    string   // as in [Loss]
	Predecessor string   // the database of which it is a copy, if it has not raised the mark yet
	Sources     []string // of the database's own outbox
	Losses      []*Loss  // those that no process has stored yet, and those in doubt
	Readers     []Work   // all that NATS knows of their work; First has no sequences
	Doubt       *Period  // nil if there is none
	HasCopy     bool     // NATS has a copy of the mark, and was not restored to an older one
}

// Inspect compares the mark with its copy, and changes nothing.
func (k *Keeper) Inspect(ctx context.Context) (Inspection, error) {
	c, err := k.compare(ctx)
	if err != nil {
		return Inspection{}, err
	}
	in := Inspection{Database: c.database(), Predecessor: c.predecessor(), Sources: c.row.Sources, HasCopy: c.copy.Counter > 0 && c.row.At.Sub(c.copy.At) < outdatedAfter}
	for _, r := range c.copy.Readers {
		w := Work{Reader: r.Reader, First: map[string]uint64{}, Keyless: r.Keyless > 0}
		for source := range r.Worked {
			w.First[source] = 0
		}
		in.Readers = append(in.Readers, w)
	}
	now := k.Store.now().UTC()
	in.Losses = c.forgotten()
	if c.wentBack() {
		in.Losses = append(in.Losses, c.losses(c.period(now), c.row.Counter)...)
	}
	in.Doubt, err = k.readDoubt(ctx, &c, now)
	if err != nil || in.Doubt == nil {
		return in, err
	}
	for _, l := range c.losses(*in.Doubt, c.copy.Counter) {
		l.Counter = 0
		in.Losses = append(in.Losses, l)
	}
	return in, nil
}

// readDoubt returns the period that is in doubt after changes of server, also one that no process has stored yet. It returns
// nil if there is none.
func (k *Keeper) readDoubt(ctx context.Context, c *comparison, now time.Time) (*Period, error) {
	all, err := k.Store.Rewinds(ctx)
	if err != nil {
		return nil, err
	}
	stored := all.Changes[c.nextID].doubt(now)
	if c.wentBack() || !c.changedServer() {
		return stored, nil
	}
	found, err := k.describeChange(ctx, c, now)
	if found.doubt(now) == nil {
		return stored, err
	}
	return new(found.Including(stored)), nil
}

// EndDoubt ends the doubt whose repair an operator has approved, and its alarm. A doubt that has grown since then stays.
func (k *Keeper) EndDoubt(ctx context.Context, decided *Period) error {
	return k.Store.changeRewinds(ctx, func(all *Rewinds) {
		if c := all.Changes[k.id]; c != nil && decided != nil && decided.Covers(c.Period) {
			c.Unchecked = nil
		}
	})
}

// Accept forgets the database's losses and doubts. It adds nothing to the losses, so it also works when they are too large.
func (k *Keeper) Accept(ctx context.Context) error {
	c, err := k.compare(ctx)
	if err != nil {
		return err
	}
	now := k.Store.now().UTC()
	if c.wentBack() || c.changedServer() { // otherwise the next comparison would find the loss again
		if err := k.raise(ctx, &c, nil, now); err != nil {
			return err
		}
	}
	if err := k.keep(ctx, &c, nil); err != nil {
		return err
	}
	_, err = k.Store.Change(ctx, func(all *Losses) {
		all.List = slices.DeleteFunc(all.List, func(l *Loss) bool { return l.Database == c.database() || l.Database == c.predecessor() })
	})
	if err != nil || k.id == "" {
		return err
	}
	return k.EndDoubt(ctx, &Period{Until: now.Add(Margin)})
}

// A Run says when a reader was last seen on a database.
type Run struct {
	Reader
	SeenAt time.Time
	Mark   string // the id of the database's mark
	Here   bool   // on the keeper's database
}

// EndedBefore reports whether the reader had stopped running on the database by a time.
func (r *Run) EndedBefore(t time.Time) bool { return r.SeenAt.Before(t.Add(-2 * restingInterval)) }

// Runs lists the readers of all databases, the latest last. Here is set only after [Keeper.Inspect].
func (k *Keeper) Runs(ctx context.Context) (runs []Run, err error) {
	copies, err := kv.Under[mark](ctx, k.Store.bucket, string(floors.Mark))
	for id, m := range copies {
		for _, r := range m.Readers {
			runs = append(runs, Run{Reader: r.Reader, SeenAt: r.SeenAt, Mark: id, Here: id == k.id})
		}
	}
	slices.SortFunc(runs, func(a, b Run) int { return a.SeenAt.Compare(b.SeenAt) })
	return runs, err
}

// IsHomeOf reports whether a subscription's transactional handlers have last run on the keeper's database, and have
// not worked on another one since they worked here. A database that lacks later commits, such as a clone, is nobody's home.
func (k *Keeper) IsHomeOf(ctx context.Context, subscription string) (bool, error) {
	c, err := k.compare(ctx)
	if err != nil || c.wentBack() || c.replaced || c.row.Home != c.row.Here {
		return false, err
	}
	copies, err := kv.Under[mark](ctx, k.Store.bucket, string(floors.Mark))
	var ran, worked Run
	for id, m := range copies {
		for _, r := range m.Readers {
			if r.Subscription != subscription {
				continue
			}
			run := Run{SeenAt: r.SeenAt, Here: id == k.id}
			if run.SeenAt.After(ran.SeenAt) {
				ran = run
			}
			if len(r.Worked) > 0 && run.SeenAt.After(worked.SeenAt) {
				worked = run
			}
		}
	}
	return err == nil && ran.Here && (worked.Here || worked.SeenAt.IsZero()), err
}
