package bulk

import (
	"context"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/saga/command"
)

const (
	maxExamined    = 10_000 // targets that a preview checks for refusals; the rest are only counted
	examineBatch   = 1000
	ExamineTimeout = 4 * time.Second // time that a preview may spend checking targets for refusals
	examineMargin  = 3 * time.Second // a preview checks no further targets this close to the request's deadline
)

// preview counts a job's targets, and reports which would be refused now, and how many others are overtaken.
func (s *Handlers) preview(ctx context.Context, doc jobs.Job, selected jobs.Selection) (client.BatchPreview, error) {
	id, now := uuid.NewString(), s.Mesh.Now().UTC()
	var first []jobs.Target
	total, err := s.Jobs.StorePreview(ctx, id, jobs.Preview{Kind: doc.Kind, TokenID: doc.TokenID, Outbox: doc.Outbox, Selection: doc.Selection, Period: doc.Period}, func(take func(jobs.Target) error) error {
		return selected(func(t jobs.Target) error {
			if len(first) < maxExamined {
				first = append(first, t)
			}
			return take(t)
		})
	})
	if err != nil {
		return client.BatchPreview{}, err
	}
	p := client.BatchPreview{Total: total, Refused: []client.Refusal{}, Preview: id, PreviewEndsAt: now.Add(jobs.PreviewTTL)}
	owners, err := s.readOrderedOwners(ctx, doc.Kind)
	if err != nil && !isUnanswered(err) {
		return client.BatchPreview{}, err
	}
	until := time.Now().Add(ExamineTimeout)
	if end, bounded := ctx.Deadline(); bounded && end.Add(-examineMargin).Before(until) {
		until = end.Add(-examineMargin)
	}
	for p.Examined < len(first) && time.Now().Before(until) {
		part := first[p.Examined:min(p.Examined+examineBatch, len(first))]
		errs, err := s.refusals(ctx, doc.Kind, part)
		if err != nil {
			return client.BatchPreview{}, err
		}
		overtaken, err := s.findOvertaken(ctx, owners, part)
		if err != nil {
			return client.BatchPreview{}, err
		}
		p.Examined += len(part)
		for i, why := range errs {
			if why == nil && overtaken[i] {
				p.Overtaken++
			}
			if why == nil {
				continue
			}
			p.RefusedCount++
			if len(p.Refused) < jobs.MaxRefusals {
				about := problem.Of(why)
				p.Refused = append(p.Refused, client.Refusal{Id: jobs.RefusedID(part[i]), Code: about.Code, Status: about.CurrentStatus, Detail: about.Detail})
			}
		}
	}
	p.Count = total - p.RefusedCount
	return p, nil
}

// refusals returns, for each target, the error with which a job of the given kind would refuse it now, or nil.
func (s *Handlers) refusals(ctx context.Context, jobKind string, targets []jobs.Target) ([]error, error) {
	errs := make([]error, len(targets))
	switch kind := jobs.Kinds[client.JobKind(jobKind)]; {
	case jobKind == string(client.ReplayWebhooks): // a webhook replay accepts events in any state
	case kind.Event != "":
		list := make([]operator.Target, len(targets))
		for i, t := range targets {
			list[i] = t.OutboxTarget()
		}
		var err error
		if errs, err = s.Operator.RefusalsOf(ctx, kind.Event, list); err != nil {
			return nil, err
		}
	case kind.Command != "":
		for i, t := range targets {
			switch {
			case t.Status == "":
				errs[i] = command.ErrNotFound
			case !command.Allows(kind.Command, t.Status):
				errs[i] = &command.StateError{Op: kind.Command, CommandID: t.ID, Status: t.Status}
			}
		}
	default:
		err := jobs.InParallel(len(targets), func(i int) error {
			t := targets[i]
			if t.ID == "" {
				errs[i] = meshtype.ErrNoDeadLetter
				return nil
			}
			if kind.Letter == jobs.OpDiscard {
				return nil
			}
			err := t.CheckWanted(ctx, s.Mesh)
			if operator.Refused(err) {
				errs[i] = err
				return nil
			}
			if err != nil {
				return err
			}
			rec, _, err := engine.Of(s.Mesh).Ledger.Record(ctx, t.Subscription, t.ID)
			if rec != nil && rec.Status != meshtype.RecordFailed {
				errs[i] = &operator.StateError{Op: operator.OpReplay, EventID: t.ID, Status: rec.Status}
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for i, t := range targets {
		if err := t.PermissionError(); err != nil {
			errs[i] = err
		}
	}
	return errs, nil
}
