package doctor

import (
	"context"
	"fmt"
	"strings"

	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/upkeep"
)

// checkProcessClashes reports subscriptions whose processes run different programs or use different MaxAttempts.
var checkProcessClashes = check{"subscription.programs", func(ctx context.Context, e *examination) ([]Finding, error) {
	processes, err := upkeep.Processes(ctx, e.m)
	if err != nil {
		return nil, err
	}
	var findings []Finding
	for _, c := range roster.Clashes(processes, e.m.Now()) {
		if c.Programs != nil {
			f := ok("different services run this subscriber and take each other's events: %s", strings.Join(c.Programs, ", ")).
				level(Warning, "give each service its own subscriber name, and publish the events, or write one for each").fact("programs", c.Programs).advises(advice.SeveralServices).stopsWork()
			f.Subject = c.Subscription
			findings = append(findings, f)
		}
		if c.MaxRetries != nil {
			f := ok("its processes differ in MaxAttempts: %s", strings.Trim(fmt.Sprint(c.MaxRetries), "[]")).
				level(Warning, "deploy them all with the same setting").fact("maxRetries", c.MaxRetries).advises(advice.RetriesDiffer)
			f.Check = "subscription.settings"
			f.Subject = c.Subscription
			findings = append(findings, f)
		}
	}
	return findings, nil
}}

// checkUnfinishedChange reports an unfinished operator command that has left subscriptions stopped.
var checkUnfinishedChange = check{"subscription.change", func(ctx context.Context, e *examination) ([]Finding, error) {
	command, err := engine.Of(e.m).Registry.UnfinishedChange(ctx)
	if command == "" {
		return nil, err
	}
	return []Finding{ok("`%s` has not finished, and its subscribers take no events", command).
		level(Warning, "if the command was interrupted, run it again").fact("command", command).stopsWork()}, nil
}}
