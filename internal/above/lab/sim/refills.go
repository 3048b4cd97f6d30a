package sim

import (
	"context"
	"time"

	"jetmesh/outbox"
)

// refills sends a consumer's events to one of its subscriptions again.
var refills = feature{
	name: "refills",
	ops:  []op{{"refill {subscription} forget={||yes} at={outbox}", 4, refill}},
}

func refill(w *world, l line) bool {
	r, forget := w.readerOrStandIn(l.target()), l.arg("forget") != ""
	var done outbox.Refilled
	err := w.direct(w.database(l.arg("at")), func(ctx context.Context, i *instance, op outbox.Operator) (err error) { // a failed refill may have done a part
		opts := outbox.RefillOptions{ForgetNotes: forget, Inbox: outbox.Database{DB: i.home()}}
		done, err = op.RefillWith(ctx, r.subscription, r.consumer(), w.began.Add(-time.Hour), time.Now().Add(time.Hour), opts)
		return err
	})
	if r.repeats != nil && (err != nil || done != outbox.Refilled{}) {
		r.repeats[anyMark]++
		for _, e := range w.events {
			if forget || !r.once {
				r.repeats[e.Mark]++
			}
		}
	}
	return done.Published > 0
}
