package direct

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/published"
)

// countTimeout bounds the counting of rows. After it, the counts come from NATS.
const countTimeout = 5 * time.Second

// A serviceView describes subscriptions for a terminal as the admin server does, as far as NATS and one database tell.
type serviceView struct {
	facts     *subhealth.Facts
	alive     []roster.Process
	processes remote.Processes
	runs      []roster.Run
	rows      *rowCounts // nil if they are unknown
	estimated bool       // a described owner has the counts of NATS
}

// rowCounts count the events of the mesh's only outbox.
type rowCounts struct {
	outbox.StateCounts
	uncopied published.Uncopied
}

func readServiceView(ctx context.Context, s *settings.Settings, m *mesh.Mesh, facts *subhealth.Facts, subs []mesh.SubscriptionState) *serviceView {
	v := &serviceView{facts: facts}
	if listed, err := upkeep.Processes(ctx, m); err == nil { // readHealth has warned of the error
		v.runs = roster.Runs(listed, facts.Now)
		v.alive = slices.DeleteFunc(listed, func(p roster.Process) bool { return facts.Now.Sub(p.SeenAt) > roster.GoneAfter })
		v.groupProcesses(subs)
	}
	if db := optionalPool(ctx, s); db != nil {
		defer db.Close()
		v.rows = v.countRows(ctx, db, outbox.Schema(s.Schema), m)
	}
	return v
}

// groupProcesses puts a process from before 0.6, which names no service, beside its subscriptions.
func (v *serviceView) groupProcesses(subs []mesh.SubscriptionState) {
	v.processes = remote.Processes{}
	for _, p := range v.alive {
		service := p.Service
		for i := 0; service == "" && i < len(subs); i++ {
			if p.Subscription(subs[i].Name) != nil {
				service = v.facts.ServiceOf(&subs[i])
			}
		}
		v.processes[service] = append(v.processes[service], client.ServiceProcess{
			Instance: p.Instance, StartedAt: p.StartedAt, SeenAt: p.SeenAt, Version: p.Version, Build: p.Build, Stopping: p.Stopping,
		})
	}
}

// countRows returns nil if the database cannot be read, or the mesh has another outbox.
func (v *serviceView) countRows(ctx context.Context, db *pgxpool.Pool, schema outbox.Schema, m *mesh.Mesh) *rowCounts {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	own, err := schema.Sources(ctx, db)
	if err != nil {
		return nil
	}
	readers, err := meshaccess.Engine(m).Registry.OutcomeReaders(ctx)
	if err != nil || slices.ContainsFunc(readers, func(r registry.OutcomeReader) bool { return !own.Owns(r.Source) }) {
		return nil
	}
	q := outbox.Query{States: []string{eventstate.Waiting, eventstate.Running, eventstate.Retrying, eventstate.Exhausted, eventstate.Skipped}}
	for _, run := range v.runs {
		if !run.Tap {
			q.Running = append(q.Running, run.EventID)
		}
	}
	var rows rowCounts
	if rows.StateCounts, err = schema.CountStates(ctx, db, q); err != nil {
		return nil
	}
	if rows.uncopied, err = (published.Log{DB: db, Schema: schema}).CountUncopied(ctx, q, nil); err != nil {
		return nil
	}
	return &rows
}

func (v *serviceView) describe(sub *mesh.SubscriptionState) client.Subscription {
	health := v.facts.Of(sub)
	d := client.Subscription{Name: sub.Name, Kind: client.SubscriptionKind(sub.Kind), Consumers: sub.Consumers, Exists: sub.Exists(),
		Service: v.facts.ServiceOf(sub), Health: operate.APIHealth(health)}
	if sub.Durable != nil && sub.Durable.Paused && sub.Floor != nil {
		d.PausedBy = sub.Floor.PausedBy
	}
	for i := range v.alive {
		if info := v.alive[i].Subscription(sub.Name); info != nil {
			d.EventTypes = info.Types // those of the latest process
		}
	}
	for _, run := range v.runs {
		if run.Subscription == sub.Name {
			d.Running = append(d.Running, client.RunningHandler{EventId: run.EventID, EventType: run.EventType, Subscription: run.Subscription,
				Instance: run.Instance, Since: run.Since, Attempt: run.Attempt, PastTimeout: run.PastTimeout})
		}
	}
	if sub.Kind == mesh.KindOwner && v.rows != nil {
		d.States = v.rows.of(sub.Consumers)
		return d
	}
	v.estimated = v.estimated || sub.Kind == mesh.KindOwner
	d.States = statesInNATS(health, v.facts.Failures[sub.Name], d.Running)
	return d
}

func (r *rowCounts) of(consumers []string) *client.EventCounts {
	byState := map[string]int{}
	for _, c := range r.Counts {
		if slices.Contains(consumers, c.Consumer) {
			byState[c.State] += c.Events
		}
	}
	n := &client.EventCounts{Listed: true, Waiting: byState[eventstate.Waiting], Running: byState[eventstate.Running], Retrying: byState[eventstate.Retrying],
		Exhausted: byState[eventstate.Exhausted], Skipped: byState[eventstate.Skipped]}
	for _, consumer := range consumers {
		n.WithoutCopy += r.uncopied.ByConsumer[consumer]
	}
	isAmong := func(consumer string) bool { return consumer == "" || slices.Contains(consumers, consumer) }
	for state, capped := range r.Capped {
		if slices.ContainsFunc(capped, isAmong) {
			n.AtLeast = append(n.AtLeast, state)
		}
	}
	if slices.ContainsFunc(r.uncopied.Capped, isAmong) {
		n.AtLeast = append(n.AtLeast, "withoutCopy")
	}
	return n
}

// statesInNATS counts messages and failure records. It does not count skipped events.
func statesInNATS(h subhealth.Health, failures subhealth.Failures, runs []client.RunningHandler) *client.EventCounts {
	n := &client.EventCounts{Waiting: max(h.Waiting-(failures.Retrying-failures.Postponed), 0), Retrying: h.Retrying, Exhausted: h.Exhausted, AtLeast: []string{eventstate.Skipped}}
	for _, run := range runs {
		from := &n.Waiting
		if run.Attempt > 1 || run.PastTimeout {
			from = &n.Retrying
		}
		if *from > 0 { // otherwise the event has ended since the report
			*from--
			n.Running++
		}
	}
	return n
}

// hintAtEstimates follows the described subscriptions.
func (v *serviceView) hintAtEstimates(cmd *cobra.Command) error {
	if !v.estimated {
		return nil
	}
	return printLines(cmd.ErrOrStderr(), "These counts are from NATS, which lacks the events that wait in an outbox, and still has skipped ones. Without a NATS URL, the admin server counts as the lists do.")
}
