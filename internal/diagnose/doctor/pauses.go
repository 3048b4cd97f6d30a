package doctor

import (
	"context"
	"strings"

	"jetmesh/internal/text/quantity"
)

// checkLostPauses ignores errors, like checkLostDocuments, which also reports a denied read of the copies.
var checkLostPauses = check{"admin.pauses", func(ctx context.Context, e *examination) ([]Finding, error) {
	if e.LostPauses == nil || e.db == nil || e.m == nil || e.tableLocked {
		return nil, nil
	}
	names, _ := e.LostPauses(ctx, e.db, e.m)
	if len(names) == 0 {
		return nil, nil
	}
	const most = 20
	list := strings.Join(names[:min(len(names), most)], ", ")
	if len(names) > most {
		list += " and " + quantity.Number(len(names)-most) + " more"
	}
	return []Finding{ok("NATS has lost %s, so nothing stops %s", quantity.Grouped(len(names), "pause"), list).
		level(Warning, "run `jetmesh recover` to pause again, or `jetmesh subs resume NAME` for a subscriber that may run").
		fact("subscribers", names).stopsWork()}, nil
}}
