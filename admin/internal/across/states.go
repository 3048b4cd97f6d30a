package across

import (
	"cmp"
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/ops"
	"jetmesh/admin/internal/peers"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine/meshtype"
)

// CountEvents sums up the counts of all outboxes.
func (s *Handlers) CountEvents(ctx context.Context, r peers.Request) (handler.Out, error) {
	all, err := askAll[client.EventCounts](ctx, s, r)
	sum := sumStates(all, func(c *client.EventCounts) *client.EventCounts { return c })
	sum.Asked = all.asked()
	return handler.Out{Body: *sum}, err
}

// ListServices returns the services of the first answer, with the counts of all outboxes.
func (s *Handlers) ListServices(ctx context.Context, r peers.Request) (handler.Out, error) {
	all, err := askAll[client.ServiceList](ctx, s, r)
	if err != nil {
		return handler.Out{}, err
	}
	list, states := *all.found()[0].body, ownersStates(all)
	list.Asked = all.asked()
	for i := range list.Items {
		service := &list.Items[i]
		for j := range service.Subscriptions {
			if sub := &service.Subscriptions[j]; sub.Kind == meshtype.KindOwner {
				sub.States = states(sub.Name)
			}
		}
		ops.SumStates(service)
	}
	return handler.Out{Body: list}, nil
}

// WithAllStates turns a handler that returns subscriptions into one whose owners count the events of all outboxes. The
// others are asked for their services, which costs them no request to NATS.
func (s *Handlers) WithAllStates(own func(context.Context, handler.In[handler.None, handler.None]) (handler.Out, error)) func(context.Context, handler.In[handler.None, handler.None]) (handler.Out, error) {
	return func(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
		out, err := own(ctx, r)
		if err != nil {
			return out, err
		}
		all, err := askAll[client.ServiceList](ctx, s, peers.Request{Path: "/services"})
		states := ownersStates(all)
		recount := func(sub *client.Subscription) {
			if sub.Kind == meshtype.KindOwner && sub.Exists {
				sub.States = states(sub.Name)
			}
		}
		switch body := out.Body.(type) {
		case client.Subscription:
			recount(&body)
			if body.Kind == meshtype.KindOwner {
				subview.Estimate(&body, backlogFall(all, body.Name))
			}
			out.Body = body
		case client.SubscriptionList:
			for i := range body.Items {
				recount(&body.Items[i])
			}
			body.Asked = all.asked()
			out.Body = body
		}
		return out, err
	}
}

// backlogFall sums up the trends of an owner's backlog. It returns nil if no outbox knows one.
func backlogFall(all parts[client.ServiceList], subscription string) (sum *float64) {
	for _, p := range all.found() {
		for _, service := range p.body.Items {
			for _, sub := range service.Subscriptions {
				if sub.Name == subscription && sub.BacklogFall != nil {
					sum = cmp.Or(sum, new(float64))
					*sum += *sub.BacklogFall
				}
			}
		}
	}
	return sum
}

// ownersStates returns a function that sums up an owner's counts in all outboxes.
func ownersStates(all parts[client.ServiceList]) func(subscription string) *client.EventCounts {
	byOutbox := map[*client.ServiceList]map[string]*client.EventCounts{}
	for _, p := range all.found() {
		byOutbox[p.body] = map[string]*client.EventCounts{}
		for _, service := range p.body.Items {
			for _, sub := range service.Subscriptions {
				byOutbox[p.body][sub.Name] = sub.States
			}
		}
	}
	return func(subscription string) *client.EventCounts {
		return sumStates(all, func(list *client.ServiceList) *client.EventCounts { return byOutbox[list][subscription] })
	}
}

func sumStates[T any](all parts[T], statesOf func(*T) *client.EventCounts) *client.EventCounts {
	sum := &client.EventCounts{Listed: true}
	for _, p := range all {
		var states *client.EventCounts
		if p.body != nil {
			states = statesOf(p.body)
		}
		subview.AddStates(sum, states)
	}
	return sum
}
