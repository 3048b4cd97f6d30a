package direct

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// countTimeout bounds the counting of rows. After it, the counts come from NATS.
const countTimeout = 5 * time.Second

// A serviceView stands in for the admin server's snapshot, as far as NATS and one database tell.
type serviceView struct {
	facts          *subhealth.Facts
	processes      []roster.Process
	byService      remote.Processes
	bySubscription map[string][]client.Subscription
	runs           []roster.Run
	rows           *subview.RowCounts // nil if they are unknown
	estimated      bool               // a described owner has the counts of NATS
}

func (v *serviceView) readProcesses(ctx context.Context, m *mesh.Mesh) {
	processes, err := upkeep.Processes(ctx, m)
	if err != nil {
		return // readHealth has warned of it
	}
	v.processes = processes
	v.byService = subview.ServiceProcesses(processes, v.facts.Now)
	v.bySubscription = subview.ProcessesBySubscription(processes)
	v.runs = roster.Runs(processes, v.facts.Now)
}

// countRows returns nil if the database cannot be read, or the mesh has another outbox.
func countRows(ctx context.Context, s *settings.Settings, m *mesh.Mesh, runs []roster.Run) *subview.RowCounts {
	db := optionalPool(ctx, s)
	if db == nil {
		return nil
	}
	defer db.Close()
	schema := outbox.Schema(s.Schema)
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	own, err := operator.Schema(schema).Sources(ctx, db)
	if err != nil {
		return nil
	}
	readers, err := engine.Of(m).Registry.OutcomeReaders(ctx)
	if err != nil || slices.ContainsFunc(readers, func(r registry.OutcomeReader) bool { return !own.Owns(r.Source) }) {
		return nil
	}
	q := subview.CountQuery(runs)
	counts, err := operator.Schema(schema).CountStates(ctx, db, q)
	if err != nil {
		return nil
	}
	uncopied, err := published.Log{DB: db, Schema: schema}.CountUncopied(ctx, q, nil)
	if err != nil {
		return nil
	}
	return new(subview.NewRowCounts(counts, uncopied))
}

func (v *serviceView) describe(sub *meshtype.SubscriptionState) client.Subscription {
	health := v.facts.Of(sub)
	d := subview.WithProcesses(subview.Of(sub, nil), v.bySubscription)
	d.Health = subview.Health(health)
	d.Service = v.facts.ServiceOf(sub)
	d.Running = subview.RunningHandlers(v.runs, sub.Name)
	if sub.Kind == meshtype.KindOwner && v.rows != nil {
		d.States = v.rows.States(sub.Consumers, v.processes)
		return d
	}
	v.estimated = v.estimated || sub.Kind == meshtype.KindOwner
	failures := v.facts.Failures[sub.Name]
	retryingInNATS := failures.Retrying - failures.Postponed
	counts := client.Counts{Waiting: max(health.Waiting-retryingInNATS, 0), Retrying: health.Retrying, Exhausted: health.Exhausted}
	d.States = subview.StatesInNATS(sub.Name, counts, v.runs, v.processes)
	d.States.Planned = min(failures.Planned, d.States.Retrying)
	d.States.AtLeast = append(d.States.AtLeast, eventstate.Skipped) // health does not count them
	return d
}

// hintAtEstimates follows the described subscriptions.
func (v *serviceView) hintAtEstimates(cmd *cobra.Command) error {
	if !v.estimated {
		return nil
	}
	return printLines(cmd.ErrOrStderr(), "These counts are from NATS, which lacks the events that wait in an outbox, and still has skipped ones. Without a NATS URL, the admin server counts as the lists do.")
}
