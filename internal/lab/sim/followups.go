package sim

import (
	"context"
	"sync"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// With this script, orders writes a follow-up with a key for the ledger, which shares its database. So a restore takes
// the follow-up's row and its effect, while NATS keeps its failure record. Only saved histories have the script,
// because the rules of diagnosis do not know this outbox.
const followUpScript = "follow-up"

var followUp = mesh.Route[string]{Consumer: "ledger", Type: "invoice.issued", AggregateType: "invoice"}

type refusedFollowUps struct{ sync.Map } // by mark

func (w *world) hasFollowUps() bool { return w.history.has("script=" + followUpScript) }

func startFollowUps(w *world) {
	if w.hasFollowUps() {
		must(w.restorable.pool.Exec(call(), `create table ledger (mark text not null)`))
		w.relayRestorable()
	}
}

func followUpOf(mark string) mesh.Event {
	e := followUp.New(mark, mark)
	e.IdempotencyKey = "invoice:" + mark
	e.TraceID = mark + "f"
	return e
}

// handleFollowUps refuses each mark once, so that it needs a replay.
func handleFollowUps(w *world, i *instance) []mesh.Subscription {
	if !w.hasFollowUps() {
		return nil
	}
	sub := outbox.Handle(outbox.New(i.pools[w.restorable]), followUp, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[string]) error {
		if _, refused := stateOf[refusedFollowUps](w).LoadOrStore(d.Data, true); !refused {
			return mesh.Permanent(errScript)
		}
		_, err := tx.Exec(ctx, `insert into ledger values ($1)`, d.Data)
		return err
	})
	sub.Concurrency = unlessDefaults(i.settings, 1)
	return []mesh.Subscription{sub}
}

func replayFollowUps(w *world, _ line) bool {
	var ids []string
	check(w.restorable.pool.QueryRow(call(), `select array(select id::text from mesh.outbox where status = 'failed')`).Scan(&ids))
	for _, id := range ids {
		check(w.direct(w.restorable, func(ctx context.Context, _ *instance, op operator.Operator) error {
			_, err := op.Replay(ctx, id, operator.Action{})
			return err
		}))
	}
	return len(ids) > 0
}

// checkFollowUps: a follow-up has its effect once, whatever NATS remembers from before a restore.
func checkFollowUps(w *world, f *facts) {
	for _, e := range w.events {
		if e.Script != followUpScript || len(f.effectsOf("orders", e.Mark)) == 0 {
			continue
		}
		var effects int
		check(w.restorable.pool.QueryRow(call(), `select count(*) from ledger where mark = $1`, e.Mark).Scan(&effects))
		switch {
		case effects == 0:
			f.expect(w.stuckOr("lost"), followUp.Consumer, "the follow-up of %s has no effect", e.Mark)
		case effects > 1:
			w.fail("twice", followUp.Consumer, "the follow-up of %s has %d effects", e.Mark, effects)
		}
	}
}
