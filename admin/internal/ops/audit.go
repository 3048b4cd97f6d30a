package ops

import (
	"cmp"
	"context"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/handler"
)

// ListAudit returns a page of audit entries, newest first.
func (s *Handlers) ListAudit(ctx context.Context, r handler.In[client.ListAuditParams, handler.None]) (handler.Out, error) {
	limit := r.Params.Limit
	if limit == 0 {
		limit = 50
	}
	p := r.Params
	items, next, err := s.Audit.List(ctx, audit.Filter{Actor: p.Actor, Target: p.Target, Outcome: string(p.Outcome), From: p.From, To: p.To}, limit, p.Cursor)
	if err != nil {
		return handler.Out{}, err
	}
	s.nameTargets(ctx, items)
	if items == nil {
		items = []client.AuditEntry{}
	}
	return handler.Out{Body: client.AuditPage{Items: items, NextCursor: next}}, nil
}

// nameTargets sets the current name in entries about webhook endpoints, and clears the names of targets that the caller
// may not view.
func (s *Handlers) nameTargets(ctx context.Context, entries []client.AuditEntry) {
	endpoints := map[string]string{}
	for _, e := range s.Snapshots.Peek().Endpoints {
		endpoints[e.Id] = e.Name
	}
	for i := range entries {
		e := &entries[i]
		e.TargetName = cmp.Or(endpoints[e.Target], e.TargetName)
		if view := e.Permission[:strings.LastIndex(e.Permission, ":")+1] + "view"; !access.ActorOf(ctx).May(view) {
			e.TargetName = ""
		}
	}
}
