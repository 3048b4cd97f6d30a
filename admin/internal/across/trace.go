package across

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
)

// maxTraceItems limits a merged trace, which keeps its earliest items.
const maxTraceItems = 10_000

// Trace returns the timeline of one id in all outboxes.
func (s *Handlers) Trace(ctx context.Context, r peers.Request) (handler.Out, error) {
	all, err := askAll[client.Trace](ctx, s, r)
	if err != nil {
		return handler.Out{}, err
	}
	if len(all.found()) == 0 {
		return handler.Out{}, all.notFound()
	}
	dropLooseMatches(all)
	return handler.Out{Body: mergeTraces(all)}, nil
}

// dropLooseMatches applies one outbox's rule to all: an id that is "order/O-1" wins over the order O-1. An answer has
// the id that its outbox found.
func dropLooseMatches(all parts[client.Trace]) {
	found := all.found()
	for i, p := range all {
		beats := func(other part[client.Trace]) bool {
			return strings.HasSuffix(other.body.Id, "/"+p.body.Id) || strings.HasSuffix(other.body.Id, " "+p.body.Id)
		}
		if p.body != nil && slices.ContainsFunc(found, beats) {
			all[i].body = nil
		}
	}
}

// mergeTraces merges the items by time. It keeps each outbox's own order, which is causal where clocks disagree.
func mergeTraces(all parts[client.Trace]) client.Trace {
	found := all.found()
	merged := client.Trace{Id: found[0].body.Id, Asked: all.asked(), Incomplete: incompleteParts(all)}
	shared := map[string]int{} // the part that first had each item of the whole mesh
	for {
		next := -1
		for i, p := range found {
			if len(p.body.Items) > 0 && (next < 0 || p.body.Items[0].At.Before(found[next].body.Items[0].At)) {
				next = i
			}
		}
		if next < 0 {
			return merged
		}
		if len(merged.Items) == maxTraceItems {
			merged.Incomplete = append(merged.Incomplete, fmt.Sprintf("all but the first %d items", maxTraceItems))
			return merged
		}
		p := found[next]
		item := p.body.Items[0]
		p.body.Items = p.body.Items[1:]
		if item.EventId == "" && item.SagaId == "" || item.CommandId != "" {
			// Commands, jobs and alerts are kept in NATS, so each outbox may report the same item.
			key, _ := json.Marshal(item)
			if first, seen := shared[string(key)]; seen && first != next {
				continue
			}
			shared[string(key)] = next
		}
		if item.EventId != "" || item.SagaId != "" {
			if item.Details == nil {
				item.Details = map[string]any{}
			}
			item.Details["outbox"] = p.Outbox.Name
		}
		merged.Items = append(merged.Items, item)
	}
}

// incompleteParts lists what the merged trace lacks, so that a client that does not read asked still sees it.
func incompleteParts(all parts[client.Trace]) (incomplete []string) {
	for _, name := range all.unanswered() {
		incomplete = append(incomplete, "outbox "+name)
	}
	found := all.found()
	var texts []string
	outboxes := map[string][]string{}
	for _, p := range found {
		for _, text := range p.body.Incomplete {
			if !slices.Contains(texts, text) {
				texts = append(texts, text)
			}
			outboxes[text] = append(outboxes[text], p.Outbox.Name)
		}
	}
	for _, text := range texts {
		if len(outboxes[text]) < len(found) {
			text += " (in " + strings.Join(outboxes[text], ", ") + ")"
		}
		incomplete = append(incomplete, text)
	}
	return incomplete
}
