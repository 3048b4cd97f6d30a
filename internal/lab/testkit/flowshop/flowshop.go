package flowshop

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// Card is in each flow's data, and in the error of a dead flow.
const Card = "4242-4242"

type order struct {
	Payment string `json:"payment"`
	Card    string `json:"card"`
}

var (
	reserve = flow.Request[order, flow.None]{Consumer: "depot", Type: "stock.reserve"}
	release = flow.Undo[order]{Consumer: "depot", Type: "stock.release"}
	collect = flow.Request[order, flow.None]{Consumer: "payments", Type: "payment.collect"}
	refund  = flow.Undo[order]{Consumer: "payments", Type: "payment.refund"}

	shipOrder = flow.Definition[order]{Name: "ship-order", AggregateType: "order", Steps: []flow.Step[order]{
		flow.Ask(reserve, func(o order) order { return o }).Undo(release),
		flow.Ask(collect, func(o order) order { return o }).Undo(refund),
	}}
)

// A Shop starts flows of ship-order, whose steps are stock.reserve and payment.collect. The depot refuses to undo its
// step until [Shop.Mend] is called. The methods that start a flow take its aggregate id, and return its UUID.
type Shop struct {
	tb     testing.TB
	env    *meshtest.Env
	mended atomic.Bool
}

// Open runs the definition and its participants until the test ends. The test must run a relay.
func Open(tb testing.TB, env *meshtest.Env) *Shop {
	s, box := &Shop{tb: tb, env: env}, outbox.New(env.Pool)
	env.Handle(
		flow.New(box, shipOrder).Subscription(),
		flow.Handle(box, reserve, func(context.Context, pgx.Tx, mesh.Delivery[order]) (flow.None, error) { return flow.None{}, nil }),
		flow.HandleUndo(box, release, func(context.Context, pgx.Tx, mesh.Delivery[order]) error {
			if s.mended.Load() {
				return nil
			}
			return flow.Refused(`the depot is closed for {"card":"` + Card + `"}`)
		}),
		flow.Handle(box, collect, func(_ context.Context, _ pgx.Tx, d mesh.Delivery[order]) (flow.None, error) {
			if d.Data.Payment == "fails" && !s.mended.Load() {
				return flow.None{}, mesh.Permanent(errors.New("the bank is closed"))
			}
			return flow.None{}, map[string]error{"declined": flow.Refused("no funds"), "later": flow.ErrReplyLater}[d.Data.Payment]
		}),
		flow.HandleUndo(box, refund, func(context.Context, pgx.Tx, mesh.Delivery[order]) error { return nil }),
	)
	return s
}

// Mend lets the depot undo its step.
func (s *Shop) Mend() { s.mended.Store(true) }

// Done returns a flow that is done.
func (s *Shop) Done(id string) string { return s.start(id, "paid", "done", "") }

// Started returns a flow that waits for stock.reserve. Pause the subscriber depot first.
func (s *Shop) Started(id string) string { return s.start(id, "paid", "running", reserve.Type) }

// Waiting returns a flow that waits an hour for payment.collect.
func (s *Shop) Waiting(id string) string { return s.start(id, "later", "running", collect.Type) }

// Failing returns a flow whose payment.collect becomes a dead letter. Call it before Mend.
func (s *Shop) Failing(id string) string { return s.start(id, "fails", "running", collect.Type) }

// Dead returns a flow whose payment was refused, and then its undo. Call it before Mend.
func (s *Shop) Dead(id string) string { return s.start(id, "declined", "dead", reserve.Type) }

// Flagged returns a done flow that has then got the reply to a request of which it has no record.
func (s *Shop) Flagged(id string) string {
	s.tb.Helper()
	uuid := s.Done(id)
	reply := s.env.Write(mesh.Event{Consumer: "flow-" + shipOrder.Name, Type: "flow.replied", AggregateType: "order", AggregateID: id,
		Payload: []byte("{}"), Headers: map[string]string{"flow-key": uuid + "/3"}})
	s.env.AwaitStatus(reply[0].Row.ID, outbox.StatusDispatched)
	return uuid
}

func (s *Shop) start(id, payment, state, step string) (uuid string) {
	s.tb.Helper()
	ctx := s.tb.Context()
	err := outbox.New(s.env.Pool).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return flow.New(outbox.New(nil), shipOrder).Start(ctx, tx, id, order{payment, Card})
	})
	if err != nil {
		s.tb.Fatal(err)
	}
	meshtest.Await(s.tb, "flow "+id+" to be "+state, func() bool {
		const query = `select id::text from mesh.flow where aggregate_id = $1 and state = $2 and step = $3`
		return s.env.Pool.QueryRow(ctx, query, id, state, step).Scan(&uuid) == nil
	})
	return uuid
}

// Await waits until the flow with this UUID is in a state.
func (s *Shop) Await(uuid, state string) {
	s.tb.Helper()
	meshtest.Await(s.tb, "flow "+uuid+" to be "+state, func() bool {
		return s.env.Pool.QueryRow(s.tb.Context(), `select from mesh.flow where id = $1 and state = $2`, uuid, state).Scan() == nil
	})
}

// Stall changes a waiting flow's row as if, for a while, no process had known its step.
func (s *Shop) Stall(uuid string) {
	s.update(uuid, `problem = 'unknown_step',
		progress = (progress::jsonb || '{"problem": "unknown_step", "error": "no such step", "attempts": 9}')::json`)
}

// Delay changes a waiting flow's row as if its timer had been lost long ago.
func (s *Shop) Delay(uuid string) {
	s.update(uuid, `due_at = '2020-01-01Z', progress = (progress::jsonb || '{"dueAt": "2020-01-01T00:00:00Z"}')::json`)
}

func (s *Shop) update(uuid, set string) {
	s.tb.Helper()
	if _, err := s.env.Pool.Exec(s.tb.Context(), `update mesh.flow set `+set+` where id = $1`, uuid); err != nil {
		s.tb.Fatal(err)
	}
}
