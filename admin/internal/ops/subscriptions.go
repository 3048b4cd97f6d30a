package ops

import (
	"cmp"
	"context"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/render"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

// ListSubscriptions returns all subscriptions with their counts.
func (s *Handlers) ListSubscriptions(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	list, err := s.Mesh.Subscriptions(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	processes, err := upkeep.Processes(ctx, s.Mesh)
	if err != nil {
		return handler.Out{}, err
	}
	parked, runs := s.Failures.Parked(), snapshot.ProcessesBySubscription(processes)
	t, facts := s.currentFacts(ctx, processes)
	answer := client.SubscriptionList{Items: []client.Subscription{}}
	for i := range list {
		if list[i].Floor != nil && list[i].Floor.RenamedTo != "" {
			continue // a renamed subscription is listed under its new name
		}
		sub := withProcesses(subscriptionOf(&list[i], parked), runs)
		sub.Counts = new(t.Counts(sub.Name, sub.Lag, sub.AckPending))
		sub.BlockedKeys = blockedKeys(t.Blocked[sub.Name], maxBlockedInList)
		addActivity(&sub, &list[i], t, facts)
		answer.Items = append(answer.Items, sub)
	}
	s.nameEndpoints(ctx, answer.Items)
	if s.Snapshots != nil {
		for i, sub := range answer.Items {
			if sub.Kind == mesh.KindOwner {
				answer.Items[i].AwaitsEmptying = s.Snapshots.Peek().Topics.Mesh.AwaitingEmptying(sub.Consumers)
			}
		}
	}
	return handler.Out{Body: answer}, nil
}

// GetSubscription returns one subscription with its blocked aggregates and hung handlers.
func (s *Handlers) GetSubscription(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	state, err := meshaccess.Engine(s.Mesh).Registry.Destination(ctx, r.Name)
	if err != nil {
		return handler.Out{}, err
	}
	processes, err := upkeep.Processes(ctx, s.Mesh)
	if err != nil {
		return handler.Out{}, err
	}
	sub := withProcesses(subscriptionOf(&state, s.Failures.Parked()), snapshot.ProcessesBySubscription(processes))
	if state.Queue != nil {
		sub.Lag = s.QueueBacklog(ctx, r.Name)[r.Name]
	}
	t, facts := s.currentFacts(ctx, processes)
	if err := s.addDetails(ctx, &sub, &state, processes, t); err != nil {
		return handler.Out{}, err
	}
	if state.Kind == mesh.KindOwner {
		waiting, err := subscribers.Open(s.Mesh.JetStream(), s.Mesh.Names).AwaitingEmptying(ctx, state.Consumers...)
		if err != nil {
			return handler.Out{}, err
		}
		clear(facts.Emptying) // the snapshot's are older
		for _, rebuilt := range waiting {
			facts.Emptying[rebuilt.Consumer] = true
			sub.AwaitsEmptying = append(sub.AwaitsEmptying, rebuilt.Consumer)
		}
	}
	addActivity(&sub, &state, t, facts)
	all := []client.Subscription{sub}
	s.nameEndpoints(ctx, all)
	return handler.Out{Body: all[0]}, nil
}

// addActivity adds a subscription's health, service, states and running handlers. It needs the subscription's Counts.
func addActivity(sub *client.Subscription, state *mesh.SubscriptionState, t *snapshot.Tally, facts *subhealth.Facts) {
	sub.Health = snapshot.ToAPI(facts.Of(state))
	sub.Service = facts.ServiceOf(state)
	sub.States = t.States(state, *sub.Counts)
	sub.Running = t.RunningHandlers(sub.Name)
}

// nameEndpoints uses each webhook endpoint's name as the title of its subscription.
func (s *Handlers) nameEndpoints(ctx context.Context, subs []client.Subscription) {
	if s.Snapshots == nil || !access.ActorOf(ctx).May(access.ViewEndpoints) {
		return
	}
	names := map[string]string{}
	for _, e := range s.Snapshots.Latest(ctx).Endpoints {
		names[e.Subscription] = e.Name
	}
	for i := range subs {
		subs[i].Title = cmp.Or(subs[i].Title, names[subs[i].Name])
	}
}

// PauseSubscription stops a subscription's deliveries, in all processes, until a given time.
func (s *Handlers) PauseSubscription(ctx context.Context, r handler.In[client.PauseSubscriptionParams, client.PauseAction]) (handler.Out, error) {
	state, err := meshaccess.Engine(s.Mesh).Registry.PauseSubscription(ctx, r.Name, r.Body.Until, access.ActorOf(ctx).Name)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{Body: subscriptionOf(&state, s.Failures.Parked())}, nil
}

// ResumeSubscription ends a subscription's pause.
func (s *Handlers) ResumeSubscription(ctx context.Context, r handler.In[client.ResumeSubscriptionParams, client.Action]) (handler.Out, error) {
	state, err := s.Mesh.ResumeSubscription(ctx, r.Name)
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{Body: subscriptionOf(&state, s.Failures.Parked())}, nil
}

// withProcesses adds the details that a subscription's processes report.
func withProcesses(to client.Subscription, runs map[string][]client.Subscription) client.Subscription {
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

func subscriptionOf(s *mesh.SubscriptionState, parked map[string]int) client.Subscription {
	to := client.Subscription{Name: s.Name, Kind: client.SubscriptionKind(s.Kind), Consumers: s.Consumers}
	if to.Consumers == nil {
		to.Consumers = []string{}
	}
	if s.Floor != nil {
		to.Floor = int64(s.Floor.Seq)
	}
	if q := s.Queue; q != nil {
		to.Exists = true
		to.Paused = q.PausedUntil.After(time.Now())
		if to.Paused {
			to.PausedUntil = q.PausedUntil
		}
	}
	if d := s.Durable; d != nil {
		to.Exists = true
		to.Lag = int(d.Undelivered())
		to.AckPending = d.AckPending
		to.Floor = int64(d.AckFloor)
		to.Paused = d.Paused
		to.PausedUntil = render.UTC(d.PausedUntil)
		to.PausedBy = snapshot.PausedBy(s)
		to.HoldOnFailure = d.HoldOnFailure
		to.FairBy = d.FairBy
		if d.FairQueue != nil {
			for _, t := range d.FairQueue.Tenants {
				to.Tenants = append(to.Tenants, client.TenantEvents{Tenant: t.Tenant, Events: t.Events})
			}
		}
		to.Parked = min(parked[s.Name], d.AckPending)
	}
	return to
}
