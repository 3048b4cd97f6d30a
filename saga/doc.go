// Package saga calls other services and saves a change in Postgres, all or nothing: if a call, a rule or the
// transaction fails, or the process dies, the calls are undone. It needs only Postgres, with the outbox's migrations.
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
//	x := must(saga.New(saga.Config{Pool: db, Service: "shop", Actions: saga.Actions{charge}}))
//	go x.Run(ctx) // undoes the sagas of crashed processes
//
//	o := new(Order)
//	o.Require(Charge{Cents: 1290})
//	err := saga.Execute(ctx, x, saga.Work[*Order]{ID: "O-1", Request: "ada buys tea", Aggregate: o, Result: &o.Receipt,
//		Save: func(ctx context.Context, tx pgx.Tx, o *Order) error { // if this fails, the card is refunded
//			_, err := tx.Exec(ctx, `insert into sales values ('O-1', $1)`, o.Receipt)
//			return err
//		}})
//	fmt.Println(o.Receipt, err)
//
// Executing the same ID and Request again returns the same receipt and charges nothing. With another Request, the ID is
// refused. The manual is docs/reference/sagas.md.
//
// # Phases
//
// [Execute] changes one aggregate, a [Unit] changes several together, and [DryRun] reports whether a change would be
// accepted. A saga has three phases:
//
//  1. Logic: domain methods run in memory. The aggregate collects events ([AggregateRoot.Raise], [Publish]) and
//     external requirements ([AggregateRoot.Require]), which are validated before the first call.
//  2. Actions: for each requirement, in order, the saga calls the [Action] that is registered for its type.
//  3. Commit: the rules are checked. Then one transaction, the business transaction, saves the aggregates and writes
//     or publishes their events.
//
// # Compensation
//
// An action's call succeeds, is certainly not applied ([NotApplied]), or has an unknown outcome: any other error, a
// timeout or a panic. If any phase fails, the calls that succeeded or have an unknown outcome are compensated in
// reverse order. One failing compensation does not stop the others. The caller gets the original error if everything
// was undone, and a [*CompensationError] otherwise. A call that ignores its context is abandoned one second after its
// timeout ([ErrGivenUp]).
//
// # The saga log
//
// A saga survives any crash. Its header row in the service's Postgres decides its outcome:
//
//	            first statement of the business transaction
//	running ──────────────────────────────────────────────▶ committed
//	   │                                                                    Replay
//	   │ settle: an error, or the lease ran out             ┌───────────────────────┐
//	   ▼                                                    ▼                       │
//	aborting ──▶ every step is undone ──▶ compensated    aborting ── 5th pass ──▶ dead
//
// The protocol:
//
//   - Committing and aborting are both conditional updates of the header row, so the first writer wins. If the business
//     transaction's update matches no row, it rolls back with [ErrFenced].
//   - Each step is committed as PENDING before its call. The same statement locks the header for share and checks its
//     outcome and epoch.
//   - After an error from COMMIT, the executor settles the outcome before it undoes anything. If the transaction did
//     commit, Execute returns nil. If Postgres is unreachable, it returns [ErrOutcomeUnknown] and the relay finishes
//     the saga.
//   - The relay ([Executor.Run]) claims a saga whose lease has expired, increments its epoch, and compensates its steps
//     in reverse order. This is called a pass. The claim counts the pass, so a compensation that kills the process
//     counts too. After the fifth failed pass the saga is dead and a mesh.saga.dead event is written.
//     [Operator.Replay] restarts the compensation. Within RelayConfig.RetryFor, a pass that fails but ends sets the
//     count back to one.
//   - A failover or a restore can take rows of a running saga. So a saga that fails first records its missing steps again
//     from memory. If its header is missing after COMMIT was sent, it is recorded as dead, and nothing is undone.
//   - In a handler, the id of a saga with a Work.ID comes from the event. If the saga is lost and the handler runs again,
//     its calls have their former keys. Each such execution begins with an epoch of its own.
//   - If a handler returns the error of a compensated saga, that saga gives up its Work.ID. The next try's id follows from its id.
//   - If no relay runs, any executor with its actions claims an overdue saga; see [New].
//   - The executor's immediate rollback and the relay run the same Compensate, with the stored request and result.
//     Leases and delays use only the database's clock.
//
// A saga with n actions costs n + 1 commits: one per step, of one round trip each, and the business transaction, where
// updating the header adds one round trip. This is the minimum: each step must be durable before its call, and the
// header must be updated in the business transaction. A call's outcome is written together with the next step, and the
// last outcome in the business transaction. A crash before that write leaves the outcome unknown, and the call is
// still compensated.
//
// With Config.InMemory, nothing is written before the business transaction, and a crash leaves the calls in effect. If
// Postgres rejects COMMIT, the saga is undone. If the response to COMMIT is lost, the error is [ErrOutcomeUnknown] and
// nothing is compensated.
//
// # Participants
//
// Only the called system can stop a call that is already in flight. A service that keeps its state in Postgres runs
// each call through a [Participant], which handles duplicate calls, refusals, compensations of calls that never
// arrived, and calls that arrive after their compensation. For any other system, give the action a Lookup; otherwise a
// late call may stay in effect.
package saga
