//go:build unix

package main

// mutants has one entry for each element of the protocol.
var mutants = []mutant{
	{"decision row: the transaction commits whatever stands in it", "TestStaleEpochWritesNothing", []edit{
		{"postgres.go", "return fmt.Errorf(\"saga: decide: %w\", err)\n\tcase tag.RowsAffected() == 0:\n\t\treturn ErrFenced", "return fmt.Errorf(\"saga: decide: %w\", err)\n\tcase tag.RowsAffected() == 0:\n\t\treturn nil"},
	}},
	{"barrier: a late call is let through", "TestBarrierInEachOrder", []edit{
		{"barrier.go", "if undone {", "if undone = false; undone {"},
	}},
	{"barrier: an empty compensation leaves nothing behind", "TestBarrierInEachOrder", []edit{
		{"barrier.go", "insert into {{schema}}.barrier (key, op, by) values ($1, 'forward', 'compensate') on conflict do nothing returning 1",
			"select 1 where not exists (select from {{schema}}.barrier where key = $1 and op = 'forward')"},
	}},
	{"PENDING: the call is made before it is durable", "TestSagaSurvivesAKillAtEachPoint", []edit{
		{"run.go", "fault(\"append\")", "act.forward(ctx, Key{r.header.ID, next.Seq}, r.queue[r.loggedSteps].work.aggregate(), r.queue[r.loggedSteps].value)\n\tfault(\"append\")"},
	}},
	{"PENDING: such a step is not compensated", "TestCompensationIsGivenWhatWasPersisted", []edit{
		{"state.go", "case StepPending, StepExecuted,", "case StepExecuted,"},
	}},
	{"unknown outcome: taken for not applied", "TestCompensationIsGivenWhatWasPersisted", []edit{
		{"run.go", "if hadNoEffect(reply.err) {", "if true {"},
	}},
	{"commit error: what was settled is not looked at", "TestLostAnswerOfCommitIsSettled", []edit{
		{"undo.go", "case decided.Outcome == OutcomeCommitted:", "case false:"},
	}},
	{"commit error: settled against a committed saga", "TestLostAnswerOfCommitIsSettled", []edit{
		{"postgres.go", "where id = $1::uuid and outcome = 'running' and epoch = $2 returning id, outcome, epoch", "where id = $1::uuid and epoch = $2 returning id, outcome, epoch"},
	}},
	{"commit error: compensated without a log", "TestUnknownOutcomeInMemoryIsNotCompensated", []edit{
		{"undo.go", "if r.x.log == nil && r.inDoubt {", "if false {"},
	}},
	{"commit error: compensated while Postgres is away", "TestUnknownOutcomeIsLeftToTheRelay", []edit{
		{"undo.go", "case err != nil && r.inDoubt:", "case err != nil && r.inDoubt && errors.Is(err, ErrFenced):"},
	}},
	{"log fence: an append does not look at outcome and epoch", "TestStaleEpochWritesNothing", []edit{
		{"postgres.go", "where id = $1::uuid and outcome = 'running' and epoch = $2 for share", "where id = $1::uuid and $2::bigint > 0 for share"},
	}},
	{"log fence: an append does not lock the header", "TestStaleEpochWritesNothing", []edit{
		{"postgres.go", "where id = $1::uuid and outcome = 'running' and epoch = $2 for share", "where id = $1::uuid and outcome = 'running' and epoch = $2"},
	}},
	{"attempts: counted when a pass has ended", "TestCompensationThatKillsTheProcessEndsInDeath", []edit{
		{"claim.go", "attempts = least(attempts + 1, $3),", ""},
		{"claim.go", "h.attempts, c.spent`", "h.attempts + 1, c.spent`"},
		{"pass.go", "set owner = '', due_at", "set attempts = attempts + 1, owner = '', due_at"},
	}},
	{"attempts: a sixth pass after one that was not survived", "TestCompensationThatKillsTheProcessEndsInDeath", []edit{
		{"claim.go", "h.attempts >= $3 as spent", "h.attempts >= $3 + 100 as spent"},
	}},
	{"epoch: a claim does not raise it", "TestClaimFencesTheFormerOwner", []edit{
		{"claim.go", "epoch = epoch + 1, owner = $1,", "owner = $1,"},
	}},
	{"epoch: the end of a rollback does not look at it", "TestExecutorThatStoodStillChangesNothing", []edit{
		{"postgres.go", "where id = $1::uuid and outcome = 'aborting' and epoch = $2 and not exists (", "where id = $1::uuid and $2::bigint > 0 and not exists ("},
	}},
	{"lease: a relay takes sagas that are not due", "TestSagaIsDeadAfterTheFifthFailedPass", []edit{
		{"claim.go", "and h.due_at <= now() and (h.due_at", "and (h.due_at"},
	}},
	{"reverse order", "TestWhatIsLeftAfterEachFailure", []edit{
		{"walk.go", "slices.Backward(steps)", "slices.All(steps)"},
	}},
	{"a failed compensation stops the others", "TestWhatIsLeftAfterEachFailure", []edit{
		{"walk.go", "fault(\"marked\")", "fault(\"marked\")\n\t\tif failure != nil {\n\t\t\treturn failed, nil\n\t\t}"},
	}},
	{"compensation ends with the caller's context", "TestCallersContextEndsAtEachPoint", []edit{
		{"undo.go", "context.WithTimeout(context.WithoutCancel(ctx), r.x.cfg.RollbackTimeout)", "context.WithTimeout(ctx, r.x.cfg.RollbackTimeout)"},
	}},
	{"a panic leaves what was done", "TestPanicOfACallbackUndoesWhatWasDone", []edit{
		{"run.go", "if !returned {", "if !returned && false {"},
	}},
	{"no handler: taken for compensated", "TestSagaWithoutAHandlerIsNeverCompensated", []edit{
		{"walk.go", "failure = errNoHandler", ""},
	}},
	{"a dead saga is not told of", "TestSagaIsDeadAfterTheFifthFailedPass", []edit{
		{"dead.go", "_, err = outbox.New(nil).WithSchema(r.cfg.Schema).Write(ctx, tx, event)", "_ = event"},
	}},
	{"events are not written", "TestUnitIsAllOrNothing", []edit{
		{"transaction.go", "Write(ctx, tx, written...)", "Write(ctx, tx, written[:0]...)"},
	}},
	{"collected events stay in the aggregate", "TestNothingCollectedOutlivesAFailure", []edit{
		{"unit.go", "\tdefer u.clear()\n\tif len(u.works) == 0 {", "\tif len(u.works) == 0 {"},
	}},
	{"timeout: a call that hangs is waited for", "TestCompensationThatIgnoresItsContextIsGivenUp", []edit{
		{"call.go", "time.NewTimer(cb.timeout)", "time.NewTimer(time.Hour)"},
	}},
	{"timeout: Run waits for a call that hangs", "TestRunReturnsWhileACompensationHangs", []edit{
		{"call.go", "case <-interrupt:", ""},
	}},
	{"timeout: a late Forward stays in effect", "TestForwardThatReturnsAfterItWasGivenUpIsCompensatedAgain", []edit{
		{"call.go", "if late != nil {", "if false {"},
	}},
	{"timeout: hanging calls are not bounded", "TestHangingCallsAreBounded", []edit{
		{"call.go", "cb.hanging.Load() >= maxAbandonedCalls", "false"},
	}},
	{"timeout: Lookup has none of its own", "TestLookupAndCompensateHaveTimeoutsOfTheirOwn", []edit{
		{"call.go", "&c.act.lookupCall", "&c.act.compensateCall"},
	}},
	{"untried step: dies with its saga", "TestCompensationThatKillsTheProcessEndsInDeath", []edit{
		{"walk.go", "if w.exhausted && (", "if w.exhausted && (true || "},
	}},
	{"untried step: lost at RollbackTimeout", "TestStepsLeftAtRollbackTimeoutAreStillUndone", []edit{
		{"walk.go", "calling = context.WithoutCancel(ctx)", ""},
	}},
	{"uncalled step: is compensated", "TestLoggedStepThatWasNeverCalledIsNotCompensated", []edit{
		{"walk.go", "s.Seq == w.uncalledSeq", "false"},
	}},
	{"lease: not renewed while rules run", "TestLeaseIsRenewedWhileRulesRun", []edit{
		{"run.go", "return bounded(func() error { return r.rules(ctx) })", "stop(); return r.rules(context.WithoutCancel(ctx))"},
	}},
	{"lease: renewed for ever while rules hang", "TestSagaWhoseRulesHangIsUndoneByTheRelay", []edit{
		{"run.go", "cancel(errRulesTimeout)", ""},
	}},
	{"commit error: judged by a list of codes", "TestCommitThatPostgresRefusesIsUndoneWhateverTheCode", []edit{
		{"transaction.go", "!strings.HasPrefix(pg.Code, \"08\")", "strings.HasPrefix(pg.Code, \"23\")"},
	}},
	{"transactor: COMMIT ends with the caller", "TestCallerThatLeavesDuringATransactorsCommitGetsItsAnswer", []edit{
		{"transaction.go", "context.WithCancel(context.WithoutCancel(ctx))", "context.WithCancel(ctx)"},
	}},
	{"transactor: Postgres is not asked about its first try", "TestTransactorThatRetriesLeavesNothingOfItsFirstTry", []edit{
		{"transaction.go", "if r.xid != \"\" {", "if false {"},
	}},
	{"transactor: a committed transaction is undone", "TestTransactorsErrorAfterCommitUndoesNothing", []edit{
		{"transaction.go", "return status == \"aborted\"", "return true"},
	}},
	{"preflight: comes after the first call", "TestWorkThatCannotSucceedIsRefusedBeforeTheFirstCall", []edit{
		{"run.go", "err := r.preflight(ctx)", "err := error(nil)"},
	}},
	{"preflight: an aggregate may be added twice", "TestWorkThatCannotSucceedIsRefusedBeforeTheFirstCall", []edit{
		{"preflight.go", "; twice {", "; twice && false {"},
	}},
	{"preflight: the log may be in another database", "TestLogInAnotherDatabaseIsRefusedBeforeTheFirstCall", []edit{
		{"run.go", "r.x.checkDatabase(ctx)", "error(nil)"},
	}},
	{"register: answers need not survive JSON", "TestRegisterRefusesTypesAndNamesThatCannotWork", []edit{
		{"action.go", "checkJSON(reflect.TypeFor[T](), true)", "error(nil)"},
	}},
	{"service: codes have no prefix", "TestServicesWithOneCodeUndoOnlyTheirOwnSteps", []edit{
		{"run.go", "r.x.actions.prefix + act.code", "act.code"},
	}},
	{"service: steps without a prefix are abandoned", "TestServicesWithOneCodeUndoOnlyTheirOwnSteps", []edit{
		{"relay.go", "!cfg.PrefixedOnly", "false"},
	}},
	{"barrier: a refusal is not stored", "TestParticipantsRefusalIsFinal", []edit{
		{"participant.go", "_, err = barrierCompensate(ctx, anydriver.Pgx{DB: tx}, p.schema(), key)", "_ = anydriver.Pgx{}"},
	}},
	{"barrier: a refused call keeps its changes", "TestParticipantsRefusalIsFinal", []edit{
		{"participant.go", "rollback to savepoint", "release savepoint"},
	}},
	{"request: a repeat runs again", "TestRepeatedRequestGetsTheOutcomeOfTheFirst", []edit{
		{"request.go", "if first != nil {", "if false {"},
	}},
	{"request: concurrent repeats each make their calls", "TestConcurrentRequestsWithOneIDRunOnce", []edit{
		{"run.go", "r.beginRequest(ctx, next)", "r.log.Begin(ctx, r.header, next)"},
	}},
	{"request: no header without a call", "TestConcurrentRequestsWithOneIDRunOnce", []edit{
		{"transaction.go", "r.commitRequest(ctx, tx)", "error(nil)"},
	}},
	{"a missing relay is not reported", "TestExecutorSaysWhenNoRelayRunsAnywhere", []edit{
		{"run.go", "r.x.warnWithoutRelay(ctx)", ""},
	}},
	{"standby: an idle service undoes nothing", "TestRestartedServiceUndoesACrashWithoutRun", []edit{
		{"standby.go", "lookLater(weak.Make(s))", ""},
	}},
	{"standby: a short-lived process undoes nothing", "TestNextCommandUndoesAKilledOneWithoutRun", []edit{
		{"run.go", "r.x.standby.catchUp(ctx)", ""},
	}},
}
