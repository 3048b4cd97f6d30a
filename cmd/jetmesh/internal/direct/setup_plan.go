package direct

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"jetmesh/internal/engine"
	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// printPlan is `jetmesh setup --dry-run`.
func (c *setupCall) printPlan(ctx context.Context, m *mesh.Mesh) error {
	needsStop, err := c.planTables(ctx)
	if err != nil {
		return err
	}
	for _, g := range c.grants {
		kind, user, _ := strings.Cut(g, "=")
		say(c.out, "Grants:  would give %s any that it lacks, as %s.", user, kind)
	}
	if err := c.planStreams(ctx, m); err != nil {
		return err
	}
	upgrade, err := engine.Of(m).Topology.PlanUpgrade(ctx)
	if err != nil {
		return err
	}
	if upgrade.From < upgrade.To {
		say(c.out, "Store:   would upgrade the data in NATS from version %d to %d.", upgrade.From, upgrade.To)
	}
	unconverted, err := engine.Of(m).Topology.Unconverted(ctx)
	if err != nil {
		return err
	}
	if unconverted.Endpoints > 0 {
		say(c.out, "Store:   would move the waiting events of %s to queues.", quantity.Of(unconverted.Endpoints, "webhook endpoint"))
	}
	if unconverted.Taps > 0 {
		say(c.out, "Store:   would convert %s.", quantity.Phrase(unconverted.Taps, "tap or webhook router", "taps or webhook routers"))
	}
	if needsStop {
		if err := c.planOrder(ctx, m); err != nil {
			return err
		}
		state, err := operator.Schema(c.s.Schema).State(ctx, c.conn)
		if err != nil {
			return err
		}
		if state.Lease.Held() {
			say(c.out, "Running: the relay %s.", state.Lease.Holder)
		}
	}
	if len(upgrade.Running) > 0 {
		say(c.out, "Running: the handlers of %s.", upgrade.ListRunning())
	}

	fmt.Fprintln(c.out)
	if needsStop || upgrade.From < upgrade.To {
		say(c.out, "Nothing was changed. Next: stop the relays and handlers, back up, and run `jetmesh setup`.")
	} else {
		say(c.out, "Nothing was changed.")
	}
	return nil
}

// planOrder lists the subscribers that become ordered.
func (c *setupCall) planOrder(ctx context.Context, m *mesh.Mesh) error {
	names, err := engine.Of(m).Registry.Unordered(ctx)
	names = slices.DeleteFunc(names, func(name string) bool { return name == command.BridgeConsumer })
	if len(names) > 0 {
		say(c.out, "Order:   these subscribers become ordered, unless their code says Unordered or is a webhook handler: %s.", strings.Join(names, ", "))
	}
	return err
}

// planTables reports whether an existing schema gets a migration that its programs cannot work with.
func (c *setupCall) planTables(ctx context.Context) (needsStop bool, err error) {
	schema := outbox.Schema(c.s.Schema)
	all, err := schema.MigrationStatus(ctx, c.conn)
	if err != nil {
		return false, err
	}
	newest := all[len(all)-1].Version
	applied := slices.IndexFunc(all, func(m outbox.Migration) bool { return m.AppliedAt.IsZero() })
	switch {
	case applied == 0:
		say(c.out, "Tables:  would create them in %s, at version %d.", c.place(), newest)
		return false, nil
	case applied < 0:
		say(c.out, "Tables:  would stay at version %d in %s.", newest, c.place())
	default:
		say(c.out, "Tables:  would upgrade %s from version %d to %d.", c.place(), applied, newest)
		for _, m := range all[applied:] {
			if m.Summary != "" {
				needsStop = true
				say(c.out, "Tables:  version %d: %s", m.Version, m.Summary)
			}
		}
	}
	unbuilt, err := operator.Schema(schema).MissingIndexes(ctx, c.conn)
	if len(unbuilt) > 0 {
		say(c.out, "Tables:  would build %s.", strings.Join(unbuilt, ", "))
	}
	return needsStop, err
}

func (c *setupCall) planStreams(ctx context.Context, m *mesh.Mesh) error {
	t, err := c.streams.resolve(ctx, m)
	if err != nil {
		return err
	}
	missing, differing, err := engine.Of(m).Topology.PlanStreams(ctx, t)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		say(c.out, "Streams: would create %s: %s.", quantity.Of(len(missing), "stream"), strings.Join(missing, ", "))
	} else {
		say(c.out, "Streams: none is missing.")
	}
	for _, differs := range differing {
		say(c.out, "Streams: %s differs, so setup would fail: %s.", differs.Stream, streamProblem(differs))
	}
	if t.Replicas != 0 {
		return nil
	}
	return c.planReplicas(ctx, m)
}

func (c *setupCall) planReplicas(ctx context.Context, m *mesh.Mesh) error {
	plan, err := engine.Of(m).Topology.PlanReplication(ctx)
	if err != nil || len(plan.Streams) == 0 {
		return err
	}
	streams := quantity.Of(len(plan.Streams), "stream")
	if plan.Obstacle != nil {
		say(c.out, "Streams: would leave %s without replicas: %v.", streams, plan.Obstacle)
	} else {
		say(c.out, "Streams: would give %s three replicas. To keep one, add --replicas 1.", streams)
	}
	return nil
}
