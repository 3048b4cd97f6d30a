package subview

import (
	"cmp"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/natsx/roster"
)

// ProcessesBySubscription returns, by subscription name, one entry for each process that runs the subscription.
func ProcessesBySubscription(processes []roster.Process) map[string][]client.Subscription {
	by := map[string][]client.Subscription{}
	for _, p := range processes {
		for _, sub := range p.Subscriptions {
			by[sub.Name] = append(by[sub.Name], client.Subscription{Title: sub.Title, EventTypes: sub.Types, Versions: []string{p.Version}})
		}
	}
	return by
}

// WithProcesses adds the details that a subscription's processes report.
func WithProcesses(to client.Subscription, runs map[string][]client.Subscription) client.Subscription {
	for _, p := range runs[to.Name] {
		to.Processes++
		to.Title = cmp.Or(to.Title, p.Title)
		to.EventTypes = append(to.EventTypes, p.EventTypes...)
		to.Versions = append(to.Versions, p.Versions...)
	}
	slices.Sort(to.EventTypes)
	slices.Sort(to.Versions)
	to.EventTypes = slices.Compact(to.EventTypes)
	to.Versions = slices.Compact(to.Versions)
	return to
}

// ServiceProcesses lists the processes that are alive, by service.
func ServiceProcesses(processes []roster.Process, now time.Time) map[string][]client.ServiceProcess {
	by := map[string][]client.ServiceProcess{}
	for _, p := range processes {
		if now.Sub(p.SeenAt) > roster.GoneAfter {
			continue
		}
		if p.PartOf != "" && slices.ContainsFunc(processes, func(whole roster.Process) bool { return whole.Instance == p.PartOf }) {
			continue
		}
		by[p.Service] = append(by[p.Service], client.ServiceProcess{
			Instance: p.Instance, StartedAt: p.StartedAt, SeenAt: p.SeenAt, Version: p.Version, Build: p.Build, Stopping: p.Stopping,
		})
	}
	return by
}

// RunningIDs returns the events on which a handler runs.
func RunningIDs(runs []roster.Run) (ids []string) {
	for _, run := range runs {
		ids = append(ids, run.EventID)
	}
	return ids
}

// MaxListedRuns bounds the running handlers that are listed for a subscription or a service.
const MaxListedRuns = 20

// RunningHandlers lists the longest runs of some subscriptions.
func RunningHandlers(runs []roster.Run, subscriptions ...string) []client.RunningHandler {
	list := []client.RunningHandler{}
	for _, run := range runs {
		if len(list) < MaxListedRuns && slices.Contains(subscriptions, run.Subscription) {
			list = append(list, HandlerOf(run))
		}
	}
	return list
}

// HandlerOf converts a run.
func HandlerOf(run roster.Run) client.RunningHandler {
	return client.RunningHandler{
		EventId: run.EventID, EventType: run.EventType, Subscription: run.Subscription, Instance: run.Instance, Since: run.Since,
		Attempt: run.Attempt, PastTimeout: run.PastTimeout, CanCancel: run.CanCancel, AggregateType: run.AggregateType, AggregateId: run.AggregateID,
	}
}
