package sim

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/saga"
)

// sagas runs sagas of two calls in a handler process. Their participant has a barrier.
var sagas = feature{
	name: "sagas",
	ops:  []op{{"saga {new} fails={||save|second} on={handler1|handler1|handler2}", 5, startSaga}},
	workers: func(w *world, i *instance, _ *mesh.Mesh) []func(context.Context) error {
		participant := saga.Participant{DB: i.home()}
		book := func(ctx context.Context, s sagaStep, amount int) func(pgx.Tx) error {
			return func(tx pgx.Tx) error { return addEffect(ctx, tx, "saga-"+s.Name, s.Mark, false, amount, time.Now()) }
		}
		x := must(saga.New(saga.Config{
			Defaults: i.settings.defaults(), Pool: i.pools[w.databases[0]], Service: "shop", Lease: 10 * time.Second, Logger: i.log,
			Relay: saga.RelayConfig{Interval: 5 * time.Second, DrainTimeout: 10 * time.Second},
			Actions: saga.Actions{saga.Action[*sagaOrder, sagaStep, bool]{
				Code: "book", Timeout: handlerTimeout,
				Forward: func(ctx context.Context, key saga.Key, _ *sagaOrder, s sagaStep) (bool, error) {
					time.Sleep(time.Second)
					if s.Fails {
						return false, errScript
					}
					return true, participant.Forward(ctx, key.String(), book(ctx, s, 1))
				},
				Compensate: func(ctx context.Context, key saga.Key, s sagaStep, _ *bool) error {
					return participant.Compensate(ctx, key.String(), book(ctx, s, -1))
				},
			}},
		}))
		i.serving.Store(x)
		return []func(context.Context) error{x.Run}
	},
	repair: func(w *world) {
		api := w.admin(w.databases[0])
		list, _ := all(api.Sagas(call())) // the next round tries again
		for _, s := range filter(list, func(s client.Saga) bool { return names(s, `"dead"`) }) {
			_, _ = api.ReplaySaga(call(), s.Id, client.Action{})
		}
	},
	atRest: checkSagas,
}

type sagaOrder struct{ saga.AggregateRoot }

type sagaStep struct {
	Mark, Name string
	Fails      bool
}

// sagaAnswers has the error that each saga's caller got, by mark.
type sagaAnswers struct{ sync.Map }

func startSaga(w *world, l line) bool {
	hosts, mark := w.instances(cmp.Or(l.arg("on"), "handler1")), l.target()
	if len(hosts) == 0 || hosts[0].serving.Load() == nil {
		return false
	}
	answers, order := stateOf[sagaAnswers](w), new(sagaOrder)
	answers.Store(mark, saga.ErrOutcomeUnknown)
	order.Require(sagaStep{Mark: mark, Name: "first"}, sagaStep{Mark: mark, Name: "second", Fails: l.arg("fails") == "second"})
	go func() {
		err := saga.Execute(call(), hosts[0].serving.Load().(*saga.Executor), saga.Work[*sagaOrder]{ID: mark, Request: mark, Aggregate: order,
			Save: func(ctx context.Context, tx pgx.Tx, _ *sagaOrder) error {
				if l.arg("fails") == "save" {
					return errScript
				}
				return addEffect(ctx, tx, "saga", mark, false, 1, time.Now())
			}})
		if !hosts[0].wire.isDead() {
			answers.Store(mark, err)
		}
	}()
	return true
}

// checkSagas: a committed saga has all its effects, any other has none, and its caller is not told the opposite.
func checkSagas(w *world, f *facts) {
	for key, answer := range stateOf[sagaAnswers](w).Range {
		mark := key.(string)
		err, _ := answer.(error)
		saved, first, second := f.balance("saga", mark), f.balance("saga-first", mark), f.balance("saga-second", mark)
		if w.phase == repaired && w.checks("books", false, mark) && (first != saved || second != saved) {
			f.expect("books", "saga", "%s was saved %d times, and its calls have the effects %d and %d", mark, saved, first, second)
		}
		if w.checks("misinformed", errors.Is(err, saga.ErrOutcomeUnknown), mark) && (err == nil) != (saved == 1) {
			f.expect("misinformed", "saga", "%s was saved %d times, but its caller got %v", mark, saved, err)
		}
	}
}

// balance adds up a reader's effects for a mark.
func (f *facts) balance(reader, mark string) (sum int) {
	for _, e := range f.effectsOf(reader, mark) {
		sum += e.Amount
	}
	return sum
}
