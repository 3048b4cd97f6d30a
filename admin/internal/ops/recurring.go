package ops

import (
	"cmp"
	"context"
	"errors"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/recurring"
)

func (s *Handlers) schedules() recurring.Store {
	return recurring.Store{DB: readcommitted.DB{Pool: s.DB}, Schema: s.Schema}
}

// ListRecurringEvents returns a page of recurring events, by name.
func (s *Handlers) ListRecurringEvents(ctx context.Context, r handler.In[client.ListRecurringEventsParams, handler.None]) (handler.Out, error) {
	if r.Params.Cursor != "" && !recurring.ValidName(r.Params.Cursor) {
		return handler.Out{}, problem.ErrCursor
	}
	limit := cmp.Or(r.Params.Limit, operator.DefaultLimit)
	list, err := s.schedules().List(ctx, r.Params.Cursor, limit+1)
	page := client.RecurringEventPage{Items: []client.RecurringEvent{}}
	if len(list) > limit {
		page.NextCursor = list[limit].Name
		list = list[:limit]
	}
	for _, one := range list {
		page.Items = append(page.Items, recurringEventOf(one))
	}
	return handler.Out{Body: page}, err
}

// GetRecurringEvent returns one recurring event.
func (s *Handlers) GetRecurringEvent(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	one, err := s.schedules().Get(ctx, r.Id)
	return handler.Out{Body: recurringEventOf(one)}, err
}

// ChangeRecurringEvent returns the handler of an action on a recurring event.
func (s *Handlers) ChangeRecurringEvent(change func(recurring.Store, context.Context, string) (recurring.Schedule, error)) func(context.Context, handler.In[handler.None, client.Action]) (handler.Out, error) {
	return func(ctx context.Context, r handler.In[handler.None, client.Action]) (handler.Out, error) {
		one, err := s.schedules().Get(ctx, r.Id)
		if err == nil {
			err = access.CheckConsumer(ctx, one.Consumer)
		}
		if err == nil {
			one, err = change(s.schedules(), ctx, r.Id)
		}
		if errors.Is(err, recurring.ErrDeclared) {
			err = problem.New(409, problem.CodeTransition, problem.Message(err))
		}
		return handler.Out{Body: recurringEventOf(one)}, err
	}
}

func recurringEventOf(s recurring.Schedule) client.RecurringEvent {
	e := client.RecurringEvent{
		Id: s.Name, Schedule: s.Timing.String(), Missed: s.Missed, SkipUnsettled: s.SkipUnsettled, Consumer: s.Consumer, EventType: s.EventType,
		AggregateType: s.AggregateType, AggregateId: s.AggregateID, DeclaredBy: "sql", DeclaredAt: s.DeclaredAt, Paused: s.Paused,
		NextAt: s.NextAt, LastAt: s.LastAt, LastEventId: s.LastEventID, Skipped: s.Skipped, Trouble: s.Trouble,
	}
	if s.Declared {
		e.DeclaredBy = "code"
	} else if s.FromCode {
		e.DeclaredBy = "nobody"
	}
	if what, advice := s.Explain(); what != "" {
		e.Problem = "It " + what + "."
		e.Advice = advice
	}
	return e
}
