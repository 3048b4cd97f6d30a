package ops

import (
	"context"
	"maps"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/render"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine/meshtype"
)

// ListServices groups the subscriptions and processes of the snapshot by service.
func (s *Handlers) ListServices(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	snap := s.Snapshots.Latest(ctx)
	if snap.ServerState(snapshot.NATSServer).AsOf.IsZero() {
		return handler.Out{}, problem.ErrUnavailable
	}
	t := snap.Tally(s.Failures)
	facts := snap.HealthFacts(ctx, t)
	health := facts.All(snap.Subscriptions)
	all := services{}
	scope, own := access.ScopeOf(ctx), map[string]bool{}
	for i := range snap.Subscriptions {
		sub := &snap.Subscriptions[i]
		if sub.Durable == nil {
			continue
		}
		own[sub.Name] = Owns(scope, sub)
		service := all.named(facts.ServiceOf(sub))
		service.Subscriptions = append(service.Subscriptions, client.ServiceSubscription{
			Name: sub.Name, Kind: sub.Kind, States: t.StatesInSnapshot(sub), Health: *snapshot.ToAPI(health[sub.Name]), BacklogFall: t.BacklogFall(sub.Name),
		})
		service.Consumers = append(service.Consumers, sub.Consumers...)
	}
	for name, processes := range subview.ServiceProcesses(snap.Processes, facts.Now) {
		all.named(name).Processes = processes
	}
	for _, service := range all {
		var names []string
		for _, sub := range service.Subscriptions {
			names = append(names, sub.Name)
		}
		service.Running = t.RunningHandlers(names...)
		service.Health = worstHealth(names, health)
		slices.Sort(service.Consumers)
		SumStates(service)
	}
	for _, stopped := range t.StoppedServices(health, len(s.OtherOutboxes()) > 0) {
		all[stopped.Name].Health = client.ServiceHealth{
			State: subhealth.NoProcess, Level: subhealth.Attention, Text: "Service " + stopped.Name + " " + stopped.Evidence() + ".", Remedy: render.Sentence(stopped.Remedy),
		}
	}
	list := client.ServiceList{Items: []client.Service{}, AsOf: snap.At}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if scope != nil {
			outlineService(all[name], own)
		}
		list.Items = append(list.Items, *all[name])
	}
	return handler.Out{Body: list}, nil
}

// services collects services by name.
type services map[string]*client.Service

func (all services) named(name string) *client.Service {
	if all[name] == nil {
		all[name] = &client.Service{Name: name, Subscriptions: []client.ServiceSubscription{}, Consumers: []string{}, Processes: []client.ServiceProcess{}}
	}
	return all[name]
}

// SumStates sets a service's counts to the sums over its owners, and over its webhook queues.
func SumStates(service *client.Service) {
	service.States = &client.EventCounts{Listed: true}
	service.TapStates = &client.EventCounts{}
	for _, sub := range service.Subscriptions {
		if sub.Kind == meshtype.KindOwner {
			subview.AddStates(service.States, sub.States)
		} else {
			subview.AddStates(service.TapStates, sub.States)
		}
	}
}

func worstHealth(subscriptions []string, health map[string]subhealth.Health) client.ServiceHealth {
	worst := client.ServiceHealth{State: subhealth.Healthy, Level: subhealth.OK}
	for _, name := range subscriptions {
		h := health[name]
		if len(h.Conditions) == 0 || worst.Level == subhealth.Attention || worst.Level == h.Level {
			continue
		}
		c := h.Conditions[0]
		worst = client.ServiceHealth{State: c.State, Level: c.Level, Subscription: name, Text: name + " " + c.Evidence + ".", Remedy: render.Sentence(c.Remedy)}
		if c.Service != "" {
			worst.Subscription = ""
			worst.Text = "Service " + c.Service + " is not running."
			worst.Remedy = "Start the service " + c.Service + "."
		}
	}
	return worst
}
