package doctor

import (
	"context"
	"fmt"
	"slices"

	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/upkeep"
)

// checkHungHandlers reports processes whose handlers have ignored their Timeout. Only a restart frees the resources
// that such handlers hold.
var checkHungHandlers = check{"subscription.hung", func(ctx context.Context, e *examination) ([]Finding, error) {
	processes, err := upkeep.Processes(ctx, e.m)
	if err != nil {
		return nil, err
	}
	now := e.m.Now()
	processes = slices.DeleteFunc(processes, func(p roster.Process) bool { return now.Sub(p.SeenAt) > roster.HungReportTTL })
	total := map[string]int{}
	for _, p := range processes {
		for _, h := range p.Hung {
			total[h.Subscription] += h.Handlers
		}
	}
	var findings []Finding
	for _, p := range processes {
		for _, h := range p.Hung {
			running := max(now.Sub(h.Since), 0)
			f := ok("process %s has handlers that ignore their Timeout: %d, the oldest for %s, on event %s", p.Instance, h.Handlers, formatAge(running), h.EventID).
				fact("instance", p.Instance).fact("handlers", h.Handlers).fact("eventId", h.EventID).fact("oldestAgeSeconds", seconds(running))
			f.Subject = h.Subscription
			level := Warning
			switch {
			case h.Limit > 0 && total[h.Subscription] >= h.Limit:
				level = Error
				f.Found += "; hung handlers hold every slot of the Limit, so no process can start another"
			case h.Limit > 0:
				f.Found += fmt.Sprintf("; hung handlers hold %d of the Limit's %d slots", total[h.Subscription], h.Limit)
			}
			findings = append(findings, f.level(level, "restart process %s, and make the handler return when its context ends", p.Instance))
		}
	}
	return findings, nil
}}
