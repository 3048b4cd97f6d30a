package ops

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/obs/errorgroup"
	"jetmesh/internal/operator"
)

// GetFailureOrigin says whether failures like an event's come from one process or build.
func (s *Handlers) GetFailureOrigin(ctx context.Context, r handler.In[client.GetFailureOriginParams, handler.None]) (handler.Out, error) {
	snap := s.Snapshots.Latest(ctx)
	var sample subview.FailureSample
	var err error
	if r.Params.Subscription == "" {
		sample, err = s.sampleRows(ctx, r.Params.SampleId)
		sample.Subscription = snap.Owners()[sample.Consumer]
		err = cmp.Or(err, access.CheckScope(ctx, sample.Consumer))
	} else {
		sample, err = s.sampleRecords(r.Params.Subscription, r.Params.SampleId)
		err = cmp.Or(err, s.CheckFailure(ctx, sample.Subscription, sample.Consumer))
	}
	if err != nil || !access.ActorOf(ctx).MayFor(access.ViewSubscriptions, sample.Consumer) {
		return handler.Out{Body: client.FailureOrigin{}}, err
	}
	return handler.Out{Body: sample.Origin(snap.Processes, s.Mesh.Now())}, nil
}

// likeFailuresSQL looks at the 1,000 events up to the sample. Events that have succeeded since count too, because another
// process usually handles their retry.
const likeFailuresSQL = `
select a.instance, a.started_at from (
	select id, event_type from {{schema}}.outbox where consumer between $1 and $1 and (consumer, seq) <= ($1, $2)
	order by consumer desc, seq desc limit 1000
) o, lateral (select * from {{schema}}.outbox_attempt where event_id = o.id offset 0) a
where o.event_type = $3 and a.error_code = $4 and a.instance <> '' and {{schema}}.error_pattern(a.error_message) = {{schema}}.error_pattern($5)
order by a.started_at desc limit $6`

func (s *Handlers) sampleRows(ctx context.Context, id string) (subview.FailureSample, error) {
	row, _, err := operator.Schema(s.Schema).Get(ctx, s.DB, id)
	if err != nil {
		return subview.FailureSample{}, err
	}
	rows, _ := s.DB.Query(ctx, s.Schema.SQL(likeFailuresSQL), row.Consumer, row.Seq, row.Type, row.ErrorCode, row.ErrorMessage, subview.MaxSampledFailures)
	failures, err := pgx.CollectRows(rows, pgx.RowToStructByPos[subview.Failure])
	return subview.FailureSample{Consumer: row.Consumer, EventType: row.Type, Failures: failures}, err
}

func (s *Handlers) sampleRecords(subscription, id string) (subview.FailureSample, error) {
	known, _ := s.Failures.Of(id)
	i := slices.IndexFunc(known, func(r meshtype.Record) bool { return r.Subscription == subscription })
	if i < 0 {
		return subview.FailureSample{}, problem.New(404, problem.CodeNotFound, "the event has no failure at this subscriber")
	}
	like, pattern := &known[i], errorgroup.Pattern(known[i].ErrorMessage)
	sample := subview.FailureSample{Subscription: subscription, Consumer: like.Consumer, EventType: like.EventType}
	records, _, _, err := s.Failures.List(meshtype.RecordFilter{Subscription: subscription, Consumer: like.Consumer, EventType: like.EventType}, subview.MaxSampledFailures, "")
	for i := range records {
		for _, a := range records[i].Attempts {
			if a.ErrorCode == like.ErrorCode && a.Instance != "" && errorgroup.Pattern(a.ErrorMessage) == pattern {
				sample.Failures = append(sample.Failures, subview.Failure{Instance: a.Instance, At: a.StartedAt})
			}
		}
	}
	return sample, err
}
