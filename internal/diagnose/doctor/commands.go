package doctor

import (
	"context"

	"jetmesh/saga/command"
)

// OverdueCommandAdvice is the remedy for overdue commands, which the overview gives too.
const OverdueCommandAdvice = "start an executor that handles this subscriber and type, or more of them; if a name is a mistake, enqueue the commands with new keys and skip these"

// checkCommands names one overdue command of each consumer and type. It is skipped unless the NATS user may read hints,
// as the admin role may.
var checkCommands = check{"commands.overdue", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	if !e.mayRead(ctx, e.m.Names.CommandsStream()) {
		return nil, nil
	}
	groups, err := command.Commands{Mesh: e.m}.Overdue(ctx)
	for _, g := range groups {
		c, waits := &g.Sample, e.m.Now().Sub(g.Since)
		f := ok("command %s (%s) has waited for an executor for %s", c.ID, c.Type, formatAge(waits)).level(Warning, OverdueCommandAdvice).
			fact("commandId", c.ID).fact("commandType", c.Type).fact("overdueSeconds", seconds(waits))
		f.Subject = c.Consumer
		findings = append(findings, f)
	}
	return findings, err
}}

// FailingCommandAdvice is the remedy for commands that only RetryFor keeps from being exhausted.
const FailingCommandAdvice = "fix the cause; the commands are retried until RetryFor ends, and need no replay. If the cause is gone, this ends with their next retries"

// checkFailingCommands is like checkCommands, for commands that have used their attempts and are still retried.
var checkFailingCommands = check{"commands.failing", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	if !e.mayRead(ctx, e.m.Names.CommandsStream()) {
		return nil, nil
	}
	groups, err := command.Commands{Mesh: e.m}.Failing(ctx)
	for _, g := range groups {
		c := &g.Sample
		f := ok("command %s (%s) has been failing for %s", c.ID, c.Type, formatAge(e.m.Now().Sub(g.Since))).level(Warning, FailingCommandAdvice).
			fact("commandId", c.ID).fact("commandType", c.Type)
		f.Subject = c.Consumer
		findings = append(findings, f)
	}
	return findings, err
}}
