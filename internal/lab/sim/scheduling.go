package sim

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/outbox"
)

// scheduling writes events for later, and moves and cancels them.
var scheduling = feature{
	name:  "scheduling",
	words: map[string]string{"delay": "_ _ 2s 20s 70s", "steps-scheduled": "relay:commit relay:sql relay:event"},
	ops: []op{
		{"cancel {mark}", 2, func(w *world, l line) bool {
			return w.changeSchedule(l, func(ctx context.Context, tx pgx.Tx, e *event) error { return outbox.New(nil).Cancel(ctx, tx, e.id) },
				func(e *event) { e.void = "it was cancelled" })
		}},
		{"reschedule {mark} after={1s|15s|50s}", 2, func(w *world, l line) bool {
			at := time.Now().Add(duration(l.arg("after")))
			return w.changeSchedule(l, func(ctx context.Context, tx pgx.Tx, e *event) error {
				return outbox.New(nil).Reschedule(ctx, tx, e.id, at)
			},
				func(e *event) { w.schedule(e, at) })
		}},
	},
	situations: []situation{{name: "scheduled", lines: "{emit} after=2s; wait {10ms|1900ms|2s}"}},
	next:       map[string]string{"scheduled": "cancel reschedule"},
}

// cancelBlocked cancels the scheduled events whose keys others have taken, which wait for an operator.
func cancelBlocked(w *world) {
	for _, e := range w.events {
		if e.void == "" && !e.notBefore.IsZero() && time.Since(e.notBefore) > aftermath && len(w.twins(new(reader), e)) > 0 {
			_, _ = w.admin(e.outbox).CancelScheduledEvent(call(), e.id, client.Action{Reason: "its key is taken"}) // most have left the schedule
		}
	}
}

func (w *world) changeSchedule(l line, change func(context.Context, pgx.Tx, *event) error, changed func(*event)) bool {
	e := w.event(l.target())
	if e == nil || e.void != "" {
		return false
	}
	return w.transact(line{l.verb(), "in=" + e.outbox.name}, func(ctx context.Context, tx pgx.Tx) error { return change(ctx, tx, e) }, func() { changed(e) })
}
