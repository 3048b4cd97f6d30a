package bulk

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strconv"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
)

// A Batch is the body of a bulk request. openapi.yaml lists the fields of each operation.
type Batch[Filter any] struct {
	Ids                             []string
	Seqs                            []int64 // selects dead letters, which have sequence numbers instead of ids
	Filter                          *Filter
	Preview                         string
	Job                             string // selects the events that this job has skipped
	DryRun, ResetRetries            bool
	LeaveOutOvertaken               bool
	RequestCopies                   bool
	CopyCursor                      string
	PerSecond                       int
	Reason, ErrorCode, ErrorMessage string
}

type (
	EventBatch   = handler.In[handler.None, Batch[client.EventFilter]]
	CommandBatch = handler.In[handler.None, Batch[client.CommandFilter]]
	letterBatch  = handler.In[handler.None, Batch[client.DeadLetterFilter]]
)

// ReplayEvents previews or starts a job that replays events.
func (s *Handlers) ReplayEvents(ctx context.Context, r EventBatch) (handler.Out, error) {
	if r.Body.Job != "" {
		return s.replaySkipped(ctx, r.Body)
	}
	return s.bulkEvents(ctx, client.ReplayEvents, r.Body)
}

// SkipEvents previews or starts a job that skips events.
func (s *Handlers) SkipEvents(ctx context.Context, r EventBatch) (handler.Out, error) {
	return s.bulkEvents(ctx, client.SkipEvents, r.Body)
}

// DispatchEvents previews or starts a job that marks events as handled.
func (s *Handlers) DispatchEvents(ctx context.Context, r EventBatch) (handler.Out, error) {
	return s.bulkEvents(ctx, client.DispatchEvents, r.Body)
}

// FailEvents previews or starts a job that marks events as failed.
func (s *Handlers) FailEvents(ctx context.Context, r EventBatch) (handler.Out, error) {
	return s.bulkEvents(ctx, client.FailEvents, r.Body)
}

// ReplayCommands previews or starts a job that replays commands.
func (s *Handlers) ReplayCommands(ctx context.Context, r CommandBatch) (handler.Out, error) {
	return s.bulkCommands(ctx, client.ReplayCommands, r.Body)
}

// SkipCommands previews or starts a job that skips commands.
func (s *Handlers) SkipCommands(ctx context.Context, r CommandBatch) (handler.Out, error) {
	return s.bulkCommands(ctx, client.SkipCommands, r.Body)
}

// SucceedCommands previews or starts a job that marks commands as succeeded.
func (s *Handlers) SucceedCommands(ctx context.Context, r CommandBatch) (handler.Out, error) {
	return s.bulkCommands(ctx, client.SucceedCommands, r.Body)
}

// FailCommands previews or starts a job that marks commands as failed.
func (s *Handlers) FailCommands(ctx context.Context, r CommandBatch) (handler.Out, error) {
	return s.bulkCommands(ctx, client.FailCommands, r.Body)
}

// ReplayDeadLetters previews or starts a job that replays dead letters.
func (s *Handlers) ReplayDeadLetters(ctx context.Context, r letterBatch) (handler.Out, error) {
	return s.bulkDead(ctx, client.ReplayDeadLetters, r.Body)
}

// DiscardDeadLetters previews or starts a job that deletes dead letters.
func (s *Handlers) DiscardDeadLetters(ctx context.Context, r letterBatch) (handler.Out, error) {
	return s.bulkDead(ctx, client.DiscardDeadLetters, r.Body)
}

func (s *Handlers) bulkEvents(ctx context.Context, kind client.JobKind, b *Batch[client.EventFilter]) (handler.Out, error) {
	if b.RequestCopies {
		answer, err := s.requestCopies(ctx, b)
		return handler.Out{Body: answer}, err
	}
	var missed *unreached
	out, err := handleBatch(ctx, s, kind, "ids", b, func() (_ jobs.Selection, err error) {
		// Count first: an event that gets its copy meanwhile is then reported too often, and not missed.
		if missed, err = s.findUnreached(ctx, kind, b.Filter); err != nil {
			return nil, err
		}
		if kind != client.ReplayEvents {
			if missed.postponed, err = s.countPostponed(ctx, b.Ids, b.Filter); err != nil {
				return nil, err
			}
		}
		return s.selectEvents(ctx, jobs.Kinds[kind].Event, b.Ids, b.Filter, func(c operator.Selected) (wanted bool) {
			if !access.ScopeOf(ctx).Covers(c.Consumer) {
				return true // the job refuses it, and the preview says nothing about it
			}
			missed.note(c)
			return true
		})
	})
	if err == nil && missed != nil {
		if kind == client.SkipEvents {
			missed.notes = append(missed.notes, missed.sample.notes(ctx, s.DB, s.Schema)...)
		}
		out.Body = missed.addTo(ctx, out.Body)
	}
	return out, err
}

func (s *Handlers) bulkCommands(ctx context.Context, kind client.JobKind, b *Batch[client.CommandFilter]) (handler.Out, error) {
	return handleBatch(ctx, s, kind, "ids", b, func() (jobs.Selection, error) {
		return s.selectCommands(ctx, jobs.Kinds[kind].Command, b.Ids, b.Filter)
	})
}

func (s *Handlers) bulkDead(ctx context.Context, kind client.JobKind, b *Batch[client.DeadLetterFilter]) (handler.Out, error) {
	return handleBatch(ctx, s, kind, "seqs", b, func() (jobs.Selection, error) {
		return s.selectDead(ctx, kind == client.ReplayDeadLetters, b.Seqs, b.Filter)
	})
}

// handleBatch responds to a bulk request with a preview or a new job. list is the name of the body field that lists
// targets: "ids" or "seqs".
func handleBatch[F any](ctx context.Context, s *Handlers, kind client.JobKind, list string, b *Batch[F], selectTargets func() (jobs.Selection, error)) (handler.Out, error) {
	if err := checkOneSelector(list, len(b.Ids)+len(b.Seqs), b.Filter != nil, b.Preview); err != nil {
		return handler.Out{}, err
	}
	var targets jobs.Selection
	if b.Preview == "" {
		var err error
		if targets, err = selectTargets(); err != nil {
			return handler.Out{}, err
		}
	}
	doc := jobs.Job{Kind: string(kind), Reason: b.Reason, ResetRetries: b.ResetRetries, PerSecond: b.PerSecond, ErrorCode: b.ErrorCode, ErrorMessage: b.ErrorMessage}
	doc.Selection = describeFilter(b.Filter)
	return s.Start(ctx, doc, Options{DryRun: b.DryRun, Preview: b.Preview, LeaveOutOvertaken: b.LeaveOutOvertaken}, targets)
}

// JobOf converts a job for a response, without the outcomes of its replays.
func (s *Handlers) JobOf(doc jobs.Job) client.Job {
	state := doc.State
	switch {
	case doc.Canceled: // a cancelled job runs on until its current step ends
		state = jobs.StateCanceled
	case doc.Paused && !doc.Finished():
		state = jobs.StatePaused
	}
	again := 0
	if doc.IsReplay() { // only replayed targets can fail again
		again = s.Failures.FailedAgain(doc.ID)
	}
	done, replayed, refused := doc.Counts()
	return client.Job{
		Id: doc.ID, Kind: client.JobKind(doc.Kind), State: client.JobState(state), By: doc.By, Reason: doc.Reason, PerSecond: doc.PerSecond,
		Total: doc.Total, Done: done, Replayed: replayed, RefusedCount: refused, Undercounted: doc.Interrupted && doc.Canceled,
		FailedAgain: again, CreatedAt: doc.CreatedAt, UpdatedAt: doc.UpdatedAt, FinishedAt: doc.FinishedAt,
		Stopping: doc.Stopping(s.Mesh.Now()), Result: doc.Result(), Outbox: cmp.Or(s.OutboxNames()[doc.Outbox], doc.OutboxName), Selection: doc.Selection, Erasure: doc.Erasure,
	}
}

// inScope reports whether the current operation may reach a job. A team reaches those that were limited to its subscribers.
func inScope(ctx context.Context, doc jobs.Job) bool {
	return access.ScopeOf(ctx).Covers(doc.Subscribers...) || doc.TokenID == access.ActorOf(ctx).OwnerID()
}

// loadJob reads a job that the current operation may reach.
func (s *Handlers) loadJob(ctx context.Context, id string) (jobs.Job, uint64, error) {
	doc, revision, err := s.Jobs.Load(ctx, id)
	if err == nil && !inScope(ctx, doc) {
		return jobs.Job{}, 0, access.CheckScope(ctx, doc.Subscribers...)
	}
	return doc, revision, err
}

// ListJobs returns a page of jobs, newest first.
func (s *Handlers) ListJobs(ctx context.Context, r handler.In[client.ListJobsParams, handler.None]) (handler.Out, error) {
	docs, err := s.Jobs.List(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	docs = slices.DeleteFunc(docs, func(doc jobs.Job) bool { return !inScope(ctx, doc) })
	limit, below := cmp.Or(r.Params.Limit, 50), ""
	if r.Params.Cursor != "" {
		data, err := base64.RawURLEncoding.DecodeString(r.Params.Cursor)
		rest, ok := strings.CutPrefix(string(data), "j1.")
		if err != nil || !ok {
			return handler.Out{}, problem.ErrCursor
		}
		below = rest
	}
	var page []jobs.Job
	next := ""
	for i, doc := range docs {
		if place := sortKey(doc); below != "" && place >= below {
			continue
		}
		page = append(page, doc)
		if len(page) == limit && i < len(docs)-1 {
			next = base64.RawURLEncoding.EncodeToString([]byte("j1." + sortKey(doc)))
			break
		}
	}
	return handler.Out{Body: client.JobPage{Items: s.jobsOf(ctx, page), NextCursor: next}}, nil
}

// sortKey orders jobs by creation time and id. It is also the content of a page's cursor.
func sortKey(doc jobs.Job) string { return doc.CreatedAt.Format("20060102150405.000000000") + doc.ID }

// GetJob returns a job with its progress and its refused targets.
func (s *Handlers) GetJob(ctx context.Context, r handler.In[handler.None, handler.None]) (handler.Out, error) {
	doc, revision, err := s.loadJob(ctx, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	list, err := s.Jobs.Refusals(ctx, doc)
	if err != nil {
		return handler.Out{}, err
	}
	body := s.jobsOf(ctx, []jobs.Job{doc})[0]
	for _, f := range list {
		body.Refused = append(body.Refused, client.Refusal{Id: f.ID, Code: f.Code, Status: f.Status, Detail: f.Detail})
	}
	return handler.Out{ETag: handler.ETag(strconv.FormatUint(revision, 10)), Body: body}, nil
}

// CancelJob ends a job after its current step.
func (s *Handlers) CancelJob(ctx context.Context, r handler.In[client.CancelJobParams, client.Action]) (handler.Out, error) {
	return s.changeJob(ctx, r.Id, s.Jobs.Cancel)
}

// PauseJob pauses a job after its current step.
func (s *Handlers) PauseJob(ctx context.Context, r handler.In[client.PauseJobParams, client.Action]) (handler.Out, error) {
	return s.changeJob(ctx, r.Id, func(ctx context.Context, id string) (jobs.Job, error) { return s.Jobs.Pause(ctx, id, true) })
}

// ResumeJob continues a paused job.
func (s *Handlers) ResumeJob(ctx context.Context, r handler.In[client.ResumeJobParams, client.Action]) (handler.Out, error) {
	return s.changeJob(ctx, r.Id, func(ctx context.Context, id string) (jobs.Job, error) { return s.Jobs.Pause(ctx, id, false) })
}

func (s *Handlers) changeJob(ctx context.Context, id string, change func(context.Context, string) (jobs.Job, error)) (handler.Out, error) {
	if access.ScopeOf(ctx) != nil {
		if _, _, err := s.loadJob(ctx, id); err != nil {
			return handler.Out{}, err
		}
	}
	doc, err := change(ctx, id)
	if ended := (*jobs.StateError)(nil); errors.As(err, &ended) {
		p := problem.New(409, problem.CodeTransition, problem.Message(err))
		p.CurrentStatus = ended.State
		return handler.Out{}, p
	}
	if err != nil {
		return handler.Out{}, err
	}
	return handler.Out{Body: s.jobsOf(ctx, []jobs.Job{doc})[0]}, nil
}

// Options holds a bulk request's fields dryRun, preview and leaveOutOvertaken.
type Options struct {
	LeaveOutOvertaken bool
	DryRun            bool
	Preview           string
}

// checkOneSelector returns an error unless a request selects its targets in exactly one way: by list, filter or
// preview.
func checkOneSelector(list string, given int, filter bool, preview string) error {
	ways := 0
	for _, way := range []bool{given > 0, filter, preview != ""} {
		if way {
			ways++
		}
	}
	if ways != 1 {
		return &mesh.FieldError{Field: list, Reason: "or filter or preview must be given, and only one of them"}
	}
	return nil
}

// Start returns a preview for a dry run. Otherwise it creates the job, and returns it with status 202 and its location.
// selected is ignored if the request names a preview.
func (s *Handlers) Start(ctx context.Context, doc jobs.Job, opts Options, selected jobs.Selection) (handler.Out, error) {
	doc.By = access.ActorOf(ctx).Name
	doc.TokenID = access.ActorOf(ctx).OwnerID()
	doc.Subscribers = access.ScopeOf(ctx)
	var own bucket.OutboxID
	if jobs.NeedsOutbox(doc.Kind) {
		var err error
		if own, err = s.Outbox.ReadOrLast(ctx); err != nil {
			return handler.Out{}, err
		}
		doc.Outbox = own.Current()
		doc.OutboxName = s.Outbox.DisplayName()
	}
	if opts.Preview != "" {
		var err error
		if selected, err = s.Jobs.PreviewTargets(ctx, opts.Preview, &doc, own); err != nil {
			return handler.Out{}, err
		}
	}
	if opts.LeaveOutOvertaken {
		var err error
		if selected, err = s.withoutOvertaken(ctx, doc.Kind, selected); err != nil {
			return handler.Out{}, err
		}
	}
	var others []string
	if ofRows := jobs.Kinds[client.JobKind(doc.Kind)].Event != "" || doc.Kind == string(client.ReplayWebhooks); ofRows && doc.Tenant == "" {
		others = s.OtherOutboxes()
	}
	if opts.DryRun {
		p, err := s.preview(ctx, doc, selected)
		p.OtherOutboxes = others
		return handler.Out{Body: p}, err
	}
	doc, err := s.Jobs.Create(ctx, doc, selected)
	if errors.Is(err, jobs.ErrTooMany) {
		err = problem.New(429, problem.CodeTooMany, problem.Message(err))
	}
	job := s.JobOf(doc)
	job.OtherOutboxes = others
	return handler.Out{Status: 202, Location: "/api/v1/admin/outbox/jobs/" + doc.ID, Body: job}, err
}
