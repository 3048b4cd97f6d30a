package doctor

import (
	"context"

	"jetmesh/internal/engine/upkeep"
	"jetmesh/internal/jsx/roster"
)

// checkPoolStarvation reports processes whose Once handlers cannot get a database connection. Waiting for one fails no
// attempt, so nothing else reveals the problem.
var checkPoolStarvation = check{"subscription.pool", func(ctx context.Context, e *examination) ([]Finding, error) {
	processes, err := upkeep.Processes(ctx, e.m)
	if err != nil {
		return nil, err
	}
	now := e.m.Now()
	var findings []Finding
	for _, p := range processes {
		if now.Sub(p.SeenAt) > roster.HungReportTTL {
			continue
		}
		for _, s := range p.Starved {
			waited := max(now.Sub(s.Since), 0)
			f := ok("Once handlers in process %s have had no database connection for %s", p.Instance, formatAge(waited)).
				fact("instance", p.Instance).fact("waitedSeconds", seconds(waited))
			f.Subject = s.Subscription
			remedy := "find what holds the connections of that process's pool, or raise pool_max_conns"
			if s.Outage != "" {
				remedy = "bring the handlers' Postgres back, or correct its address: " + s.Outage
			}
			findings = append(findings, f.level(Warning, "%s", remedy))
		}
	}
	return findings, nil
}}
