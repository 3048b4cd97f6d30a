package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"strconv"
	"strings"

	"jetmesh/admin/client"
)

// A batch is the body of a bulk request. openapi.yaml lists the fields of each operation.
type batch[Filter any] struct {
	Ids                             []string
	Seqs                            []int64 // in place of ids, of dead letters
	Filter                          *Filter
	Preview                         string
	DryRun, ResetRetries            bool
	PerSecond                       int
	Reason, ErrorCode, ErrorMessage string
}

type (
	eventBatch   = in[none, batch[client.EventFilter]]
	commandBatch = in[none, batch[client.CommandFilter]]
	letterBatch  = in[none, batch[client.DeadLetterFilter]]
)

// The operations about many.

func (s *service) replayEvents(ctx context.Context, r eventBatch) (out, error) {
	return s.bulkEvents(ctx, client.ReplayEvents, r.Body)
}

func (s *service) skipEvents(ctx context.Context, r eventBatch) (out, error) {
	return s.bulkEvents(ctx, client.SkipEvents, r.Body)
}

func (s *service) dispatchEvents(ctx context.Context, r eventBatch) (out, error) {
	return s.bulkEvents(ctx, client.DispatchEvents, r.Body)
}

func (s *service) failEvents(ctx context.Context, r eventBatch) (out, error) {
	return s.bulkEvents(ctx, client.FailEvents, r.Body)
}

func (s *service) replayCommands(ctx context.Context, r commandBatch) (out, error) {
	return s.bulkCommands(ctx, client.ReplayCommands, r.Body)
}

func (s *service) skipCommands(ctx context.Context, r commandBatch) (out, error) {
	return s.bulkCommands(ctx, client.SkipCommands, r.Body)
}

func (s *service) succeedCommands(ctx context.Context, r commandBatch) (out, error) {
	return s.bulkCommands(ctx, client.SucceedCommands, r.Body)
}

func (s *service) failCommands(ctx context.Context, r commandBatch) (out, error) {
	return s.bulkCommands(ctx, client.FailCommands, r.Body)
}

func (s *service) replayDeadLetters(ctx context.Context, r letterBatch) (out, error) {
	return s.bulkDead(ctx, client.ReplayDeadLetters, r.Body)
}

func (s *service) discardDeadLetters(ctx context.Context, r letterBatch) (out, error) {
	return s.bulkDead(ctx, client.DiscardDeadLetters, r.Body)
}

func (s *service) bulkEvents(ctx context.Context, kind client.JobKind, b *batch[client.EventFilter]) (out, error) {
	return inBulk(ctx, s, kind, "ids", b, func() (selection, error) { return s.selectEvents(ctx, jobKinds[kind].event, b.Ids, b.Filter) })
}

func (s *service) bulkCommands(ctx context.Context, kind client.JobKind, b *batch[client.CommandFilter]) (out, error) {
	return inBulk(ctx, s, kind, "ids", b, func() (selection, error) { return s.selectCommands(ctx, jobKinds[kind].command, b.Ids, b.Filter) })
}

func (s *service) bulkDead(ctx context.Context, kind client.JobKind, b *batch[client.DeadLetterFilter]) (out, error) {
	return inBulk(ctx, s, kind, "seqs", b, func() (selection, error) {
		return s.selectDead(ctx, kind == client.ReplayDeadLetters, b.Seqs, b.Filter)
	})
}

// inBulk answers with a preview or a job. list is the field that names targets one by one.
func inBulk[F any](ctx context.Context, s *service, kind client.JobKind, list string, b *batch[F], selectTargets func() (selection, error)) (out, error) {
	if err := oneOf(list, len(b.Ids)+len(b.Seqs), b.Filter != nil, b.Preview); err != nil {
		return out{}, err
	}
	var targets selection
	if b.Preview == "" {
		var err error
		if targets, err = selectTargets(); err != nil {
			return out{}, err
		}
	}
	doc := job{Kind: string(kind), Reason: b.Reason, ResetRetries: b.ResetRetries, PerSecond: b.PerSecond, ErrorCode: b.ErrorCode, ErrorMessage: b.ErrorMessage}
	doc.Selection = describeFilter(b.Filter)
	return s.bulk(ctx, doc, asked{b.DryRun, b.Preview}, targets)
}

func (s *service) jobOf(doc job) client.Job {
	state := doc.State
	switch {
	case doc.Canceled: // it ends in a moment
		state = stateCanceled
	case doc.Paused && !doc.finished():
		state = statePaused
	}
	again := 0
	if doc.replays() { // others run nothing
		again = s.Failures.FailedAgain(doc.ID)
	}
	return client.Job{
		Id: doc.ID, Kind: client.JobKind(doc.Kind), State: client.JobState(state), By: doc.By, Reason: doc.Reason, PerSecond: doc.PerSecond,
		Total: doc.Total, Done: doc.Done + doc.Partly, Replayed: doc.Replayed, RefusedCount: doc.Refused,
		FailedAgain: again, CreatedAt: doc.CreatedAt, UpdatedAt: doc.UpdatedAt, FinishedAt: doc.FinishedAt,
		Result: doc.result(), Outbox: doc.OutboxName, Selection: doc.Selection,
	}
}

// result says what a finished job has achieved. Its state only says that it ran to its end.
func (j *job) result() client.JobResult {
	switch {
	case !j.finished():
		return ""
	case j.State == stateCanceled:
		return client.JobResultCancelled
	case j.Refused == 0:
		return client.JobResultComplete
	case j.Replayed == 0:
		return client.JobResultRefused
	}
	return client.JobResultPartial
}

// listJobs answers the operation.
func (s *service) listJobs(ctx context.Context, r in[client.ListJobsParams, none]) (out, error) {
	docs, err := s.Jobs.list(ctx)
	if err != nil {
		return out{}, err
	}
	limit, below := cmp.Or(r.Params.Limit, 50), ""
	if r.Params.Cursor != "" {
		data, err := base64.RawURLEncoding.DecodeString(r.Params.Cursor)
		rest, ok := strings.CutPrefix(string(data), "j1.")
		if err != nil || !ok {
			return out{}, errCursor
		}
		below = rest
	}
	var page []job
	next := ""
	for i, doc := range docs {
		if place := placeOf(doc); below != "" && place >= below {
			continue
		}
		if page = append(page, doc); len(page) == limit && i < len(docs)-1 {
			next = base64.RawURLEncoding.EncodeToString([]byte("j1." + placeOf(doc)))
			break
		}
	}
	return out{Body: client.JobPage{Items: s.jobsOf(ctx, page), NextCursor: next}}, nil
}

// placeOf grows with the job's place from the end of the list.
func placeOf(doc job) string { return doc.CreatedAt.Format("20060102150405.000000000") + doc.ID }

// getJob answers the operation.
func (s *service) getJob(ctx context.Context, r in[none, none]) (out, error) {
	doc, revision, err := s.Jobs.load(ctx, r.Id)
	if err != nil {
		return out{}, err
	}
	list, err := s.Jobs.refusals(ctx, doc)
	if err != nil {
		return out{}, err
	}
	body := s.jobsOf(ctx, []job{doc})[0]
	for _, f := range list {
		body.Refused = append(body.Refused, client.Refusal{Id: f.id, Code: f.code, Status: f.status, Detail: f.detail})
	}
	return out{ETag: etag(strconv.FormatUint(revision, 10)), Body: body}, nil
}

// cancelJob answers the operation.
func (s *service) cancelJob(ctx context.Context, r in[client.CancelJobParams, client.Action]) (out, error) {
	return s.changeJob(ctx, r.Id, s.Jobs.cancel)
}

// pauseJob answers the operation.
func (s *service) pauseJob(ctx context.Context, r in[client.PauseJobParams, client.Action]) (out, error) {
	return s.changeJob(ctx, r.Id, func(ctx context.Context, id string) (job, error) { return s.Jobs.pause(ctx, id, true) })
}

// resumeJob answers the operation.
func (s *service) resumeJob(ctx context.Context, r in[client.ResumeJobParams, client.Action]) (out, error) {
	return s.changeJob(ctx, r.Id, func(ctx context.Context, id string) (job, error) { return s.Jobs.pause(ctx, id, false) })
}

func (s *service) changeJob(ctx context.Context, id string, change func(context.Context, string) (job, error)) (out, error) {
	doc, err := change(ctx, id)
	if ended := (*jobStateError)(nil); errors.As(err, &ended) {
		p := problemf(409, codeTransition, plain(err))
		p.CurrentStatus = ended.state
		return out{}, p
	}
	if err != nil {
		return out{}, err
	}
	return out{Body: s.jobsOf(ctx, []job{doc})[0]}, nil
}
