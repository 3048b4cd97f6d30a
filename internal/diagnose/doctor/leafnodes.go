package doctor

import (
	"context"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/upkeep"
)

// checkLeafNodes compares the hub's max_payload with that of each leaf node that doctor or a running process uses.
var checkLeafNodes = check{"nats.leaf_node", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	nc := e.m.Conn()
	own := natsconn.Of(e.m.JetStream()).Link(ctx)
	if !own.Across && nc.ConnectedDomain() == "" {
		return nil, nil // a JetStream without a domain is out of a leaf node's reach
	}
	hub, seen := own.Leaf, map[string]bool{"": true}
	compare := func(name string, limit int) {
		if seen[name] {
			return
		}
		seen[name] = true
		f := ok("leaf node %s: max_payload %s, the hub's %s", name, formatBytes(int64(limit)), formatBytes(int64(hub))).
			fact("server", name).fact("maxPayload", limit).fact("hubMaxPayload", hub)
		if problem, remedy := (natsconn.Link{Across: true, Leaf: limit, Hub: hub}).Problem(); problem != "" {
			f.Found = name + ": " + problem
			f = f.level(Warning, "%s", remedy).advises(advice.LeafPayload)
		}
		findings = append(findings, f)
	}
	if own.Across {
		hub = own.Hub
		compare(nc.ConnectedServerName(), own.Leaf)
	}
	processes, err := upkeep.Processes(ctx, e.m)
	for _, p := range processes {
		compare(p.LeafNode, p.LeafMaxPayload)
	}
	return findings, err
}}
