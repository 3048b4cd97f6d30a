package ops

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/upkeep"
)

// recentlyRegistered covers two of the registrations that an admin server renews once a minute.
const recentlyRegistered = 2 * time.Minute

// RetireOutbox removes an outbox that is permanently gone: its unread outcomes, its findings for alerts, and its entry
// in the directory. The entry goes last, so that a failed request can be repeated.
func (s *Handlers) RetireOutbox(ctx context.Context, r handler.In[handler.None, client.Action]) (handler.Out, error) {
	o, err := s.Peers.Find(ctx, r.Id)
	if err != nil && s.Peers.HasSuccessor(r.Id) {
		o = client.OutboxInfo{Name: r.Id, Source: r.Id}
	} else if err != nil {
		return handler.Out{}, err
	}
	inUse := func(why string) error { return problem.New(409, problem.CodeConflict, "outbox "+o.Name+" "+why) }
	if why := s.whyInUse(ctx, o); why != "" {
		return handler.Out{}, inUse(why)
	}
	var purged uint64
	if id, _ := uuid.Parse(o.Source); id.String() == o.Source { // an outbox whose relay never ran has no UUID and no outcomes
		purged, err = upkeep.ForgetOutbox(ctx, s.Mesh, o.Source, nil)
	}
	switch {
	case errors.Is(err, upkeep.ErrOutboxInUse):
		return handler.Out{}, inUse("has a running relay: stop it permanently, then try again in 5 s")
	case err != nil && !errors.Is(err, upkeep.ErrNoOutbox):
		return handler.Out{}, err
	}
	if err := s.Notifier.ForgetOutbox(ctx, o.Source); err != nil {
		return handler.Out{}, err
	}
	if err := s.Peers.Forget(ctx, o.Source); err != nil {
		return handler.Out{}, err
	}
	return handler.Out{Body: client.RetiredOutbox{Name: o.Name, Source: o.Source, Purged: int64(purged)}}, nil
}

// whyInUse returns why an outbox cannot be gone, or "". It asks the outbox, because the directory still lists an admin
// server that has just stopped.
func (s *Handlers) whyInUse(ctx context.Context, o client.OutboxInfo) string {
	if o.Own {
		return "is this admin server's own: stop this server, and retire the outbox at another"
	}
	if own := s.Outbox.Last.Load(); own != nil && own.Unadopted() && slices.Contains(own.Original, o.Source) {
		return "is the original of this admin server's database: first run jetmesh outbox adopt or detach there"
	}
	ctx, cancel := context.WithTimeout(ctx, s.Peers.Timeout())
	defer cancel()
	a, err := s.Peers.Call(ctx, o.Source, peers.Request{Path: "/me"})
	switch {
	case err != nil:
	case a.Status != 0:
		return "has a running admin server, which would announce it again: stop that server first"
	case a.MayHaveRun:
		return "has an admin server that is connected to NATS, but did not answer in time: stop that server first"
	case a.Reason != client.OutboxNoAdmin && time.Since(o.AdminSeenAt) < recentlyRegistered:
		return "has an admin server that cannot be asked, but ran a moment ago: stop that server, then try again in 2 minutes"
	}
	return ""
}
