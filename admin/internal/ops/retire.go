package ops

import (
	"context"
	"errors"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/upkeep"
)

// RetireOutbox removes an outbox that is permanently gone: its unread outcomes, its findings for alerts, and its entry
// in the directory. The entry goes last, so that a failed request can be repeated.
func (s *Handlers) RetireOutbox(ctx context.Context, r handler.In[handler.None, client.Action]) (handler.Out, error) {
	o, err := s.Peers.Find(ctx, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	inUse := func(why string) error { return problem.New(409, problem.CodeConflict, "outbox "+o.Name+" "+why) }
	if o.Own {
		return handler.Out{}, inUse("is this admin server's own: stop this server, and retire the outbox at another")
	}
	if s.hasAdminServer(ctx, o) {
		return handler.Out{}, inUse("has a running admin server, which would announce it again: stop that server first")
	}
	purged, err := upkeep.ForgetOutbox(ctx, s.Mesh, o.Source, nil)
	switch {
	case errors.Is(err, upkeep.ErrOutboxInUse):
		return handler.Out{}, inUse("has a running relay: stop it permanently, then try again in 5 s")
	case err != nil && !errors.Is(err, upkeep.ErrNoOutbox):
		return handler.Out{}, err
	}
	if err := s.Notifier.ForgetOutbox(ctx, sibling.Only, o.Source); err != nil {
		return handler.Out{}, err
	}
	if err := s.Peers.Forget(ctx, o.Source); err != nil {
		return handler.Out{}, err
	}
	return handler.Out{Body: client.RetiredOutbox{Name: o.Name, Source: o.Source, Purged: int64(purged)}}, nil
}

// hasAdminServer asks an outbox, because the directory still lists an admin server that has just stopped.
func (s *Handlers) hasAdminServer(ctx context.Context, o client.OutboxInfo) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	a, err := s.Peers.Call(ctx, o.Source, peers.Request{Path: "/me"})
	return err == nil && a.Status != 0
}
