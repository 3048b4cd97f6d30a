package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// loadSkip reads a job that has skipped events of this outbox. field is where the request names it.
func (s *Handlers) loadSkip(ctx context.Context, field, id string) (jobs.Job, error) {
	doc, _, err := s.loadJob(ctx, id)
	if err != nil {
		return doc, err
	}
	if !doc.SkipsEvents() {
		return doc, &mesh.FieldError{Field: field, Reason: fmt.Sprintf("names a job of the kind %s, which keeps no list of events: name one that has skipped events", doc.Kind)}
	}
	own, err := s.Outbox.ReadOrLast(ctx)
	if err == nil && !own.Accepts(doc.Outbox) {
		err = &mesh.FieldError{Field: field, Reason: fmt.Sprintf("names a job of the outbox %s: send the request to that outbox", s.JobOf(doc).Outbox)}
	}
	return doc, err
}

// unlistedWarning returns "" unless a finished job may have skipped more events than it lists.
func unlistedWarning(doc jobs.Job, listed int) string {
	const remedy = " Find them among the skipped events, with a filter."
	switch {
	case doc.Finished() && listed < doc.Replayed:
		return fmt.Sprintf("The job lists only %s of the %s that it has skipped: its list was not stored, or has expired.",
			quantity.Number(listed), quantity.Grouped(doc.Replayed, "event")) + remedy
	case doc.Canceled && doc.Interrupted:
		return "The job was cancelled after its server had died, so its list may lack the events of its last steps." + remedy
	}
	return ""
}

// ListJobEvents returns a page of the events that a job has skipped. The last page warns if the list is incomplete.
func (s *Handlers) ListJobEvents(ctx context.Context, r handler.In[client.ListJobEventsParams, handler.None]) (handler.Out, error) {
	doc, err := s.loadSkip(ctx, "id", r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	const cursorForm = "%d.%d.%d"
	var chunk, from, listed int
	if _, err := fmt.Sscanf(cmp.Or(r.Params.Cursor, "0.0.0"), cursorForm, &chunk, &from, &listed); err != nil || min(chunk, from, listed) < 0 {
		return handler.Out{}, problem.ErrCursor
	}
	page, limit := client.JobEventPage{Items: []client.JobEvent{}}, cmp.Or(r.Params.Limit, 50)
	for ; chunk < doc.StoredChunks() && page.NextCursor == ""; chunk, from = chunk+1, 0 {
		skipped, err := s.Jobs.Skipped(ctx, doc, chunk)
		if err != nil {
			return handler.Out{}, err
		}
		for i := from; i < len(skipped); i++ {
			if len(page.Items) == limit {
				page.NextCursor = fmt.Sprintf(cursorForm, chunk, i, listed+limit)
				break
			}
			page.Items = append(page.Items, client.JobEvent{Id: skipped[i].ID})
		}
	}
	if page.NextCursor == "" {
		page.Warning = unlistedWarning(doc, listed+len(page.Items))
	}
	err = jobs.InParallel(len(page.Items), func(i int) error { return s.describeJobEvent(ctx, &page.Items[i]) })
	return handler.Out{Body: page}, err
}

func (s *Handlers) describeJobEvent(ctx context.Context, e *client.JobEvent) error {
	row, _, err := operator.Schema(s.Schema).Get(ctx, s.DB, e.Id)
	if errors.Is(err, outbox.ErrNotFound) {
		return nil
	}
	if err != nil || access.ActorOf(ctx).MissingPermission(access.ViewEvents, row.Consumer) != "" {
		return err
	}
	e.Consumer = row.Consumer
	e.EventType = row.Type
	e.AggregateType = row.AggregateType
	e.AggregateId = row.AggregateID
	e.State = client.EventState(eventstate.Of(row.Status, row.NextRetryAt != nil, false))
	return nil
}

// replaySkipped previews or starts the replay of the events that a job has skipped. Each target has the generation that
// the skip gave it, so an event is refused if anybody has acted on it since.
func (s *Handlers) replaySkipped(ctx context.Context, b *Batch[client.EventFilter]) (handler.Out, error) {
	if len(b.Ids) > 0 || b.Filter != nil || b.Preview != "" {
		return handler.Out{}, &mesh.FieldError{Field: "job", Reason: "selects the events by itself: leave out ids, filter and preview"}
	}
	skip, err := s.loadSkip(ctx, "job", b.Job)
	switch {
	case errors.Is(err, problem.ErrNotFound):
		return handler.Out{}, &mesh.FieldError{Field: "job", Reason: "is unknown, or has ended more than 7 days ago: select the skipped events with a filter"}
	case err != nil:
		return handler.Out{}, err
	case !skip.Finished():
		return handler.Out{}, problem.New(409, problem.CodeConflict, "the job is still skipping events: cancel it, or wait for its end")
	}
	may, scoped, listed := access.MissingForConsumer(ctx), access.ScopeOf(ctx) != nil, 0
	selected := func(take func(jobs.Target) error) error {
		for n := range skip.StoredChunks() {
			skipped, err := s.Jobs.Skipped(ctx, skip, n)
			if err != nil {
				return err
			}
			ids := make([]string, len(skipped))
			for i, t := range skipped {
				ids[i] = t.ID
			}
			rows, err := s.Operator.SelectIDs(ctx, ids)
			if err != nil {
				return err
			}
			for i, t := range skipped {
				if err := take(jobs.Target{ID: t.ID, Generation: t.Generation, Withheld: may(rows[i].Consumer), Missing: rows[i].Consumer == "" && scoped}); err != nil {
					return err
				}
			}
			listed += len(skipped)
		}
		if listed == 0 && skip.Replayed > 0 {
			return problem.New(409, problem.CodeConflict, "the job has no list of its events: select the skipped events with a filter")
		}
		return nil
	}
	doc := jobs.Job{Kind: string(client.ReplayEvents), Reason: b.Reason, ResetRetries: b.ResetRetries, PerSecond: b.PerSecond, Selection: "skipped by job " + skip.ID}
	out, err := s.Start(ctx, doc, Options{DryRun: b.DryRun, LeaveOutOvertaken: b.LeaveOutOvertaken}, selected)
	switch body := out.Body.(type) { // no other outbox has any of these events
	case client.BatchPreview:
		body.OtherOutboxes = nil
		body.Warning = unlistedWarning(skip, listed)
		out.Body = body
	case client.Job:
		body.OtherOutboxes = nil
		body.Warning = unlistedWarning(skip, listed)
		out.Body = body
	}
	return out, err
}

// maxAttributed bounds the events of a group whose jobs one request looks for. The rest count as skipped by others.
const maxAttributed = 200_000

// ListSkips says which jobs have skipped the events of a failure group.
func (s *Handlers) ListSkips(ctx context.Context, r handler.In[client.ListSkipsParams, handler.None]) (handler.Out, error) {
	query, err := s.eventQuery(ctx, &client.EventFilter{Status: []string{outbox.StatusSkipped}, Fingerprint: []string{r.Params.Fingerprint}, ErrorText: r.Params.ErrorText})
	if err != nil {
		return handler.Out{}, err
	}
	generations := map[uuid.UUID]int{} // of the events that no job has claimed so far
	beyond := 0
	err = s.Operator.Select(ctx, operator.OpReplay, query, func(e operator.Selected) error {
		if len(generations) == maxAttributed {
			beyond++
			return nil
		}
		generations[uuid.MustParse(e.ID)] = e.Generation
		return nil
	})
	if err != nil {
		return handler.Out{}, err
	}
	own, err := s.Outbox.ReadOrLast(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	docs, err := s.Jobs.List(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	list := client.SkipList{Items: []client.Skip{}}
	for _, doc := range docs {
		if !doc.SkipsEvents() || !own.Accepts(doc.Outbox) || !inScope(ctx, doc) {
			continue
		}
		before := len(generations)
		for n := 0; n < doc.StoredChunks() && len(generations) > 0; n++ {
			skipped, err := s.Jobs.Skipped(ctx, doc, n)
			if err != nil {
				return handler.Out{}, err
			}
			for _, t := range skipped {
				if id := uuid.MustParse(t.ID); generations[id] == t.Generation { // a skip never leaves generation 0
					delete(generations, id)
				}
			}
		}
		if events := before - len(generations); events > 0 {
			list.Items = append(list.Items, client.Skip{Job: s.JobOf(doc), Events: events})
		}
	}
	list.Others = len(generations) + beyond
	return handler.Out{Body: list}, nil
}
