package bulk

import (
	"context"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/erase"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// EraseAggregate starts a job that erases an aggregate in this outbox. A dry run is a job too, because it reads every
// stream.
func (s *Handlers) EraseAggregate(ctx context.Context, r handler.In[handler.None, client.EraseAction]) (handler.Out, error) {
	b := r.Body
	probe := mesh.Event{Consumer: "c", Type: "t", AggregateType: b.AggregateType, AggregateID: b.AggregateId, Payload: []byte("0"),
		Headers: map[string]string{tenant.Header: b.Tenant}}
	if err := probe.Validate(); err != nil {
		return handler.Out{}, err
	}
	request := erase.Request{DB: s.DB, Schema: s.Schema}
	missing, err := request.MissingGrants(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	if missing != "" {
		return handler.Out{}, problem.New(409, problem.CodeConflict,
			"the admin server's database user lacks "+missing+": grant that, or run jetmesh erase as the schema's owner")
	}
	aggregate := b.AggregateType + "/" + b.AggregateId
	doc := jobs.Job{Kind: string(client.EraseAggregate), Reason: b.Reason, Selection: "aggregate " + aggregate,
		Erasure: &client.Erasure{AggregateType: b.AggregateType, AggregateId: b.AggregateId, Tenant: b.Tenant, SkipUnfinished: b.SkipUnfinished, DryRun: b.DryRun}}
	if b.Tenant != "" {
		doc.Selection += " of tenant " + b.Tenant
	}
	if b.DryRun {
		doc.Selection += " (dry run)"
	}
	if b.SkipUnfinished {
		if doc.Cutoff, err = request.ReadCutoff(ctx, b.AggregateType, b.AggregateId); err != nil {
			return handler.Out{}, err
		}
	}
	out, err := s.Start(ctx, doc, Options{}, jobs.FixedSelection([]jobs.Target{{ID: aggregate}}))
	if err == nil {
		out.Body = client.ErasureJobs{Items: []client.Job{out.Body.(client.Job)}}
	}
	return out, err
}
