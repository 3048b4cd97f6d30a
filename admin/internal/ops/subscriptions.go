package ops

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/upkeep"
)

// maxBlockedInList bounds the blocked aggregates of each subscription in a list.
const maxBlockedInList = 100

// ListSubscriptions returns all subscriptions with their counts.
func (s *Handlers) ListSubscriptions(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	list, err := engine.Of(s.Mesh).Registry.Subscriptions(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	processes, err := upkeep.Processes(ctx, s.Mesh)
	if err != nil {
		return handler.Out{}, err
	}
	parked, runs := s.Failures.Parked(), subview.ProcessesBySubscription(processes)
	t, facts := s.currentFacts(ctx, processes)
	scope := access.ScopeOf(ctx)
	answer := client.SubscriptionList{Items: []client.Subscription{}}
	for i := range list {
		if list[i].Floor != nil && list[i].Floor.RenamedTo != "" {
			continue // a renamed subscription is listed under its new name
		}
		sub := subview.WithProcesses(subview.Of(&list[i], parked), runs)
		sub.Counts = new(t.Counts(sub.Name, sub.Lag, sub.AckPending))
		sub.BlockedKeys = subview.BlockedKeys(t.Blocked[sub.Name], maxBlockedInList)
		addActivity(&sub, &list[i], t, facts)
		if !Owns(scope, &list[i]) {
			sub = outline(&sub)
		}
		answer.Items = append(answer.Items, sub)
	}
	s.nameEndpoints(ctx, answer.Items)
	for i, sub := range answer.Items {
		if sub.Kind == meshtype.KindOwner && sub.Withheld == "" {
			answer.Items[i].AwaitsEmptying = s.Snapshots.Peek().Topics.Mesh.AwaitingEmptying(sub.Consumers)
		}
	}
	return handler.Out{Body: answer}, nil
}

// GetSubscription returns one subscription with its blocked aggregates and hung handlers.
func (s *Handlers) GetSubscription(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	state, err := engine.Of(s.Mesh).Registry.Destination(ctx, r.Name)
	if err != nil {
		return handler.Out{}, err
	}
	processes, err := upkeep.Processes(ctx, s.Mesh)
	if err != nil {
		return handler.Out{}, err
	}
	sub := subview.WithProcesses(subview.Of(&state, s.Failures.Parked()), subview.ProcessesBySubscription(processes))
	var queues map[string]int
	if state.Queue != nil {
		queues = s.QueueBacklog(ctx, r.Name)
		sub.Lag = queues[r.Name]
	}
	t, facts := s.currentFacts(ctx, processes)
	blocked := t.Blocked[sub.Name]
	if state.Durable != nil && state.Durable.Ordered {
		if blocked, err = engine.Of(s.Mesh).Ledger.Blocked(ctx, sub.Name); err != nil {
			return handler.Out{}, err
		}
	}
	t.Blocked = map[string][]meshtype.BlockedKey{sub.Name: blocked}
	sub.Counts = new(t.Counts(sub.Name, sub.Lag, sub.AckPending))
	sub.Counts.Incomplete = sub.Counts.Incomplete || state.Queue != nil && queues == nil
	from := subview.Sources{Mesh: s.Mesh, DB: s.DB, Schema: s.Schema}
	if err := from.AddDetails(ctx, &sub, &state, blocked, processes); err != nil {
		return handler.Out{}, err
	}
	rebuilds, err := engine.Of(s.Mesh).Registry.WaitingRebuilds(ctx, &state)
	if err != nil {
		return handler.Out{}, err
	}
	sub.AwaitsEmptying, sub.RebuildId = describeRebuilds(rebuilds)
	clear(facts.Emptying) // the snapshot's are older
	for _, consumer := range sub.AwaitsEmptying {
		facts.Emptying[consumer] = true
	}
	addActivity(&sub, &state, t, facts)
	subview.Estimate(&sub, t.BacklogFall(sub.Name))
	if !Owns(access.ScopeOf(ctx), &state) {
		sub = outline(&sub)
	}
	all := []client.Subscription{sub}
	s.nameEndpoints(ctx, all)
	return handler.Out{Body: all[0]}, nil
}

// addActivity adds a subscription's health, service, states and running handlers. It needs the subscription's Counts.
func addActivity(sub *client.Subscription, state *meshtype.SubscriptionState, t *snapshot.Tally, facts *subhealth.Facts) {
	sub.Health = snapshot.ToAPI(facts.Of(state))
	sub.Service = facts.ServiceOf(state)
	sub.States = t.States(state, *sub.Counts)
	sub.Running = t.RunningHandlers(sub.Name)
}

// nameEndpoints uses each webhook endpoint's name as the title of its subscription.
func (s *Handlers) nameEndpoints(ctx context.Context, subs []client.Subscription) {
	if !access.ActorOf(ctx).May(access.ViewEndpoints) {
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
	if err := s.CheckSubscription(ctx, r.Name); err != nil {
		return handler.Out{}, err
	}
	state, err := engine.Of(s.Mesh).Registry.PauseSubscription(ctx, r.Name, r.Body.Until, access.ActorOf(ctx).Name)
	if err != nil {
		return handler.Out{}, err
	}
	s.Backup.SavePauses(ctx)
	return handler.Out{Body: subview.Of(&state, s.Failures.Parked())}, nil
}

// ResumeSubscription ends a subscription's pause. If a rebuild waits, the caller must have emptied the read model for it.
func (s *Handlers) ResumeSubscription(ctx context.Context, r handler.In[client.ResumeSubscriptionParams, client.Action]) (handler.Out, error) {
	if err := s.CheckSubscription(ctx, r.Name); err != nil {
		return handler.Out{}, err
	}
	registry := engine.Of(s.Mesh).Registry
	state, err := registry.Destination(ctx, r.Name)
	if err != nil {
		return handler.Out{}, err
	}
	rebuilds, err := registry.WaitingRebuilds(ctx, &state)
	if err != nil {
		return handler.Out{}, err
	}
	if consumers, id := describeRebuilds(rebuilds); id != "" && r.Params.Emptied != id && r.Params.Emptied != "*" {
		return handler.Out{}, problem.New(http.StatusConflict, client.CodeRebuildWaits,
			"a rebuild waits for the read model of "+strings.Join(consumers, " and ")+" to be emptied, or every event would count twice")
	}
	if state, err = registry.ResumeEmptied(ctx, r.Name, rebuilds); err != nil {
		return handler.Out{}, err
	}
	s.Backup.SavePauses(ctx)
	return handler.Out{Body: subview.Of(&state, s.Failures.Parked())}, nil
}

// describeRebuilds returns the consumers of waiting rebuilds, and an id that any further rebuild changes.
func describeRebuilds(rebuilds []subscribers.Subscriber) (consumers []string, id string) {
	var runs []string
	for _, s := range rebuilds {
		consumers = append(consumers, s.Consumer)
		runs = append(runs, fmt.Sprintf("%s.%d", s.Consumer, s.Run))
	}
	return consumers, strings.Join(runs, ",")
}

// currentFacts counts the events in the latest snapshot. It may wait for a refresh; see [snapshot.Cache.Latest].
func (s *Handlers) currentFacts(ctx context.Context, processes []roster.Process) (*snapshot.Tally, *subhealth.Facts) {
	snap := s.Snapshots.Latest(ctx)
	t := snap.Tally(s.Failures)
	facts := snap.HealthFacts(ctx, t)
	facts.Now = s.Mesh.Now()
	facts.SetProcesses(processes)
	return t, facts
}
