package jobs

import (
	"context"
	"errors"
	"fmt"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/erase"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/outbox"
)

// maxUnfinishedListed keeps a job's document within one NATS message.
const maxUnfinishedListed = 1000

// erase runs a job of the kind erase-aggregate, whose only target is the aggregate. It retries through outages. It has
// no time limit, because it reads every stream; a process that takes the job over starts again, up to the same cutoff.
func (w *worker) erase(ctx context.Context, target Target, ended *Chunk) (rest []Target, err error) {
	w.mu.Lock()
	doc := w.doc
	w.mu.Unlock()
	if doc.Erasure == nil {
		ended.Done++
		ended.refuse(target, problem.New(409, problem.CodeConflict, "the stored job does not name its aggregate: erase again"))
		return nil, nil
	}
	e := *doc.Erasure
	request := erase.Request{DB: w.operator.DB, Mesh: w.Bucket.Mesh, Schema: outbox.Schema(w.operator.Schema),
		Tenant: e.Tenant, By: doc.By, Reason: doc.Reason, SkipUnfinished: e.SkipUnfinished, DryRun: e.DryRun}
	var report erase.Report
	var failure error
	tries := 0
	err = w.retryUntilDone(ctx, "erase", func() error {
		if w.canceled() || w.paused() {
			rest = []Target{target}
			return nil
		}
		report, failure = request.EraseUpTo(ctx, e.AggregateType, e.AggregateId, doc.Cutoff)
		if failure == nil {
			report.NotReached, failure = request.AppendKeptSamples(ctx, report.NotReached)
		}
		refused := errors.Is(failure, erase.ErrUnfinished) || errors.Is(failure, erase.ErrNewerWork) || errors.Is(failure, erase.ErrSeveralTenants)
		if failure == nil || refused || errors.Is(failure, operator.ErrReplaced) || pgrights.DescribeDenial(failure) != "" {
			return nil
		}
		if isPermanent(failure) {
			tries++
			if tries == maxStepAttempts {
				return nil
			}
		}
		return failure
	})
	if err != nil || rest != nil {
		return rest, err
	}
	e.Places = nil
	e.OtherOutboxes = report.OtherOutboxes
	e.NotReached = report.NotReached
	e.Warnings = report.Warnings
	e.Unfinished = report.Unfinished[:min(len(report.Unfinished), maxUnfinishedListed)]
	e.WaitingFor = report.WaitingFor[:min(len(report.WaitingFor), maxUnfinishedListed)]
	for _, place := range report.Places {
		e.Places = append(e.Places, client.ErasedPlace{Name: place.Name, Count: place.Count, Error: place.Error})
	}
	ended.Done++
	switch {
	case errors.Is(failure, erase.ErrUnfinished) && e.SkipUnfinished, errors.Is(failure, erase.ErrSeveralTenants):
		ended.refuse(target, problem.New(409, problem.CodeConflict, "nothing was erased: "+problem.Message(failure)))
	case errors.Is(failure, erase.ErrUnfinished):
		verb := "are"
		if len(report.Unfinished) == 1 {
			verb = "is"
		}
		ended.refuse(target, problem.New(409, problem.CodeTransition, fmt.Sprintf("nothing was erased, because %d of its events or commands %s not handled yet", len(report.Unfinished), verb)))
	case failure != nil:
		ended.refuse(target, problem.New(409, problem.CodeConflict, "not erased completely: "+problem.Message(failure)))
	}
	return nil, w.retryUntilDone(ctx, "store the report", func() error { return w.save(ctx, func(doc *Job) { doc.Erasure = &e }) })
}
