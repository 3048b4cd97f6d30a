// Package saga calls other services and saves a change in Postgres, all or nothing: if a call, a rule or the transaction fails, or the
// process dies, the calls are undone. It needs only Postgres, with the outbox's migrations.
//
// This saga charges a card and records the sale. db is a *pgxpool.Pool, and cards is the client of a payment service:
//
//	type Order struct {
//		saga.AggregateRoot
//		Receipt string
//	}
//	type Charge struct{ Cents int }
//	charge := saga.Action[*Order, Charge, string]{
//		Code: "charge-card",
//		Forward: func(ctx context.Context, k saga.Key, _ *Order, c Charge) (string, error) {
//			return cards.Charge(ctx, k.String(), c.Cents)
//		},
//		Apply: func(o *Order, receipt string) error { o.Receipt = receipt; return nil },
//		Compensate: func(ctx context.Context, k saga.Key, _ Charge, _ *string) error {
//			return cards.Refund(ctx, k.String())
//		},
//	}
//	x := must(saga.New(saga.Config{Pool: db, Service: "shop", Durable: true, Actions: saga.Actions{charge}}))
//	go x.Run(ctx) // undoes the sagas of crashed processes
//
//	o := new(Order)
//	o.Require(Charge{Cents: 1290})
//	err := saga.Execute(ctx, x, saga.Work[*Order]{ID: "O-1", Aggregate: o, Result: &o.Receipt,
//		Save: func(ctx context.Context, tx pgx.Tx, o *Order) error { // if this fails, the card is refunded
//			_, err := tx.Exec(ctx, `insert into sales values ('O-1', $1)`, o.Receipt)
//			return err
//		}})
//	fmt.Println(o.Receipt, err)
//
// Executing the ID again returns the same receipt and charges nothing. The manual is docs/sagas.md.
//
// # Phases
//
// [Execute] runs one aggregate, a [Unit] several at once, [DryRun] tells whether it would be accepted. Three phases:
//
//  1. Logic, in memory: domain methods run; the aggregate collects events ([AggregateRoot.Raise]) and external requirements
//     ([AggregateRoot.Require]). They are checked before the first call.
//  2. Actions: of each requirement, in order, the [Action] that is registered for its type is called.
//  3. Commit: rules are checked, then one transaction saves the aggregates and writes their events to the outbox.
//
// # Compensation
//
// A failure anywhere undoes what was done: actions that were executed, and those whose outcome is unknown, are compensated in
// reverse order. An action's outcome is ok (no error), definitely not applied ([NotApplied]), or unknown: every other error,
// timeouts and panics included. The caller gets the original error itself when everything was undone, else a
// [*CompensationError]. One failing compensation does not stop the others. A call that ignores its context is given up a
// second after its timeout ([ErrGivenUp]).
//
// # The log
//
// In memory (the default) nothing is written before the business transaction, and a crash leaves the calls in effect. If Postgres
// refuses COMMIT, the saga is undone. If its answer is lost, the error is [ErrOutcomeUnknown] and nothing is compensated.
//
// With Config.Durable a saga survives any crash. Its header row in the service's Postgres is the decision:
//
//		            first statement of the business transaction
//		running ──────────────────────────────────────────────▶ committed
//		   │                                                                    Replay
//		   │ settle: an error, or the lease ran out             ┌───────────────────────┐
//		   ▼                                                    ▼                       │
//		aborting ──▶ every step is undone ──▶ compensated    aborting ── 5th pass ──▶ dead
//
//	  - Both decisions are conditional updates of that row, so the first writer wins. No row: [ErrFenced], and the transaction
//	    rolls back.
//	  - A step is PENDING, durably, before the call; what appends it locks the header for share and checks outcome and epoch in
//	    the same statement.
//	  - An error of COMMIT is settled before anything is undone: where it had committed, Execute returns nil. Where Postgres
//	    cannot be asked it is [ErrOutcomeUnknown], and the relay finishes.
//	  - The relay ([Executor.Run]) claims whole sagas whose lease ran out, raises the epoch, and walks their steps in reverse. It counts the pass
//	    when it claims, so a compensation that kills the process counts, too. After the fifth failed pass the saga is dead,
//	    an event mesh.saga.dead says so, and [Operator.Replay] starts it again.
//	  - The live rollback and the relay run the same Compensate, from the persisted request and result. Only the database's clock
//	    is compared.
//
// A saga of n actions costs n + 1 commits: n of one round trip each, and the business transaction's, in which the decision is one
// more. None can go: each step must be durable before its call, and the decision must be the business transaction's own. How a call
// ended is written along with what comes next, the last one in the business transaction; a crash before that leaves an unknown
// outcome, which is compensated all the same. `jetmesh bench saga` counts and measures them.
//
// # Participants
//
// Only the called system can stop a call that is on its way. A service that keeps its state in Postgres runs each call through a
// [Participant], which handles repeated calls, refusals, compensations of calls that never arrived, and calls that arrive after their
// compensation. For any other system give the action a Lookup, or a late call may stay in effect.
package saga
