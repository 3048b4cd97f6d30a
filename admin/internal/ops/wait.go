package ops

import (
	"cmp"
	"context"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/outbox"
)

// WaitForEvent waits until an event is handled, exhausted or skipped, or the request's time is nearly over.
func (s *Handlers) WaitForEvent(ctx context.Context, r handler.In[client.WaitForEventParams, handler.None]) (handler.Out, error) {
	if _, err := access.Among(ctx, r.Params.Subscriber); err != nil {
		return handler.Out{}, err
	}
	asked := time.Duration(cmp.Or(r.Params.Seconds, 5)) * time.Second
	waiting, cancel := context.WithTimeout(ctx, min(asked, handler.TimeLeft(ctx)*4/5))
	defer cancel()
	result, err := outbox.New(s.DB).WithSchema(s.Schema).Wait(waiting, r.Id, r.Params.Subscriber)
	if result.State == outbox.Waiting {
		err = s.DB.Ping(ctx) // during an outage the state is not known
	}
	if err := checkWait(ctx, result); err != nil {
		return handler.Out{}, err
	}
	answer := client.WaitResult{Id: r.Id, State: string(result.State), Consumers: []client.ConsumerResult{}}
	for _, c := range result.Consumers {
		answer.Consumers = append(answer.Consumers, client.ConsumerResult{Consumer: c.Consumer, State: string(c.State), EventId: c.EventID, ErrorCode: c.ErrorCode})
	}
	return handler.Out{Body: answer}, err
}
