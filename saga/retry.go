package saga

import (
	"context"
	"fmt"
	"slices"

	"jetmesh/internal/obs/advice"
)

// A failed work drops its aggregate's changes, but the aggregate's fields still reflect them. So the aggregate
// remembers what was dropped, and the next work on it should queue the same again.

// A try is what a work has queued on its aggregate before the first call.
type try struct {
	name    string   // Work.Name
	changes []string // the type of each requirement and event
}

// lacks returns the changes of an earlier try that t does not repeat.
func (t try) lacks(earlier try) []string {
	lacking := slices.Clone(earlier.changes)
	for _, change := range t.changes {
		if i := slices.Index(lacking, change); i >= 0 {
			lacking = slices.Delete(lacking, i, i+1)
		}
	}
	return lacking
}

// tries has the try of each aggregate of a unit that embeds an [AggregateRoot].
type tries map[*AggregateRoot]try

func triesOf(works []anyWork) tries {
	all := tries{}
	for _, e := range works {
		all.note(e)
	}
	return all
}

// note records what the work's aggregate has queued now.
func (all tries) note(e anyWork) {
	root := rootOf(e)
	if root == nil {
		return
	}
	t := try{name: e.name()}
	for _, requirement := range root.requirements {
		t.changes = append(t.changes, fmt.Sprintf("%T", requirement))
	}
	for _, event := range root.events {
		t.changes = append(t.changes, event.Type)
	}
	all[root] = t
}

// drop makes the aggregates remember their changes as dropped. It does nothing after succeed.
func (all tries) drop() {
	for root, t := range all {
		if len(t.changes) > 0 {
			root.dropped = t
		}
	}
}

func (all tries) succeed() {
	for root := range all {
		root.dropped = try{}
	}
	clear(all)
}

// checkRetries refuses a work that has the failed work's name and queues nothing. If any other work lacks a dropped
// change, only a test kit warns: that work may record the failure, or pay in another way.
func (r *run) checkRetries(ctx context.Context) error {
	for _, e := range r.works {
		root := rootOf(e)
		if root == nil {
			continue
		}
		t := r.tries[root]
		lacking := t.lacks(root.dropped)
		if len(lacking) == 0 {
			continue
		}
		if len(t.changes) == 0 && t.name != "" && t.name == root.dropped.name {
			return fmt.Errorf("saga: the %T lost its requirements and events in an earlier try of this work: load it again, and repeat Require and Raise", e.aggregate())
		}
		if !advice.InTest(ctx) {
			continue
		}
		advice.ReusedAggregate.Warn(advice.Logger(ctx)).Ctx(ctx).Str("name", r.name()).Type("aggregate", e.aggregate()).Strs("lacks", lacking).
			Msg("an aggregate lacks the calls or events of its failed work: load it again")
	}
	return nil
}

// rootOf returns nil unless the work's aggregate embeds an [AggregateRoot].
func rootOf(e anyWork) *AggregateRoot {
	a, embeds := e.aggregate().(interface{ root() *AggregateRoot })
	if !embeds || isNil(a) {
		return nil
	}
	return a.root()
}

func (c *AggregateRoot) root() *AggregateRoot { return c }
