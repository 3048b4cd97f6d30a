package sim

import (
	"slices"
	"time"
)

// keys lets writers use two idempotency keys again and again.
var keys = feature{
	name:  "keys",
	words: map[string]string{"key": "_ k1 k2"},
	situations: []situation{
		{name: "shared-key", needs: "outboxes", lines: "{emit} key=k3 in=; wait {10ms|2s}; {emit} key=k3 in=beta agg={|2|3}"},
		{name: "taken-key", needs: "scheduling", lines: "{emit} after=2s key=k4; {emit} key=k4 agg={|2} tx={|t1|t1}; {emit} after=2s; wait {3s|6s}"},
	},
}

// checkKey: a key makes one event while its row exists, and is taken only by an event. A writer hears "repeat" only for
// the same aggregate.
func (w *world) checkKey(e *event, existed bool) {
	earlier := filter(w.events, func(o *event) bool {
		return o != e && o.key != "" && o.key == e.key && o.outbox == e.outbox && (o.consumer == "") == (e.consumer == "")
	})
	if existed {
		w.acted("keys")
	}
	if existed && w.checks("key-taken", false, e.Mark) && len(earlier) == 0 {
		w.fail("key-taken", "writer", "the key of %s is taken, but no event has had it", e.Mark)
	}
	repeats := func(o *event) bool { return o.consumer == e.consumer && o.kind == e.kind && o.Aggregate == e.Aggregate }
	if existed && !e.refused && len(earlier) > 0 && !slices.ContainsFunc(earlier, repeats) {
		w.fail("key-taken", "writer", "%s was dropped without an error, though only other actions have had its key", e.Mark)
	}
	for _, o := range earlier {
		kept := w.settings.duration("retention")
		if e.consumer == "" {
			kept = w.shortestTopicRetention()
		}
		if o.void == "" && w.checks("key-reused", !o.notBefore.IsZero() || time.Since(o.written) >= kept-time.Second, e.Mark, o.Mark) && !existed {
			w.fail("key-reused", "writer", "%s was written, though %s has had its key since %s", e.Mark, o.Mark, w.clock(o.committed))
		}
	}
}

// twins lists the events that may stand in for e at a reader, because they have its key and aggregate. The stream drops
// a twin of another outbox, and an inbox remembers a key for longer than an outbox. A scheduled event may find its key
// taken by any aggregate.
func (w *world) twins(r *reader, e *event) []*event {
	return filter(w.events, func(o *event) bool {
		if o == e || o.key == "" || o.key != e.key || o.void != "" || (o.consumer == "") != (e.consumer == "") {
			return false
		}
		return o.consumer == e.consumer && o.kind == e.kind && o.Aggregate == e.Aggregate && (r.once || o.outbox != e.outbox) || !e.notBefore.IsZero() && o.outbox == e.outbox
	})
}
