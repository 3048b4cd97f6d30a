package bulk

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/redact"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/saga/command"
)

// replayStates reads the outcomes of replays from the event and command views, at most once per request.
type replayStates struct {
	events, commands func() (map[string]*meshtype.Replays, meshtype.Freshness)
}

func (s *Handlers) replayStates() replayStates {
	return replayStates{sync.OnceValues(s.Failures.Replays), sync.OnceValues(s.CommandView.Replays)}
}

// outcomeOf returns the targets that have failed since a job replayed them, and how many have no outcome yet.
func (s *Handlers) outcomeOf(ctx context.Context, doc jobs.Job, states replayStates) (failed []string, pending int) {
	if !doc.IsReplay() {
		return nil, 0
	}
	read := states.events
	if doc.Kind == string(client.ReplayCommands) {
		read = states.commands
	}
	jobs, fresh := read()
	now := cmp.Or(jobs[doc.ID], &meshtype.Replays{})
	pending = now.Pending
	if viewedAt := s.Mesh.Now().Add(-time.Since(fresh.AsOf)); !doc.Finished() || viewedAt.Before(doc.FinishedAt) {
		pending += max(doc.Replayed-now.Seen, 0) // the view may not have the records of the latest replays yet
	}
	return s.Jobs.FailedAgain(ctx, doc, now.Failed), pending
}

// jobsOf converts jobs for responses.
func (s *Handlers) jobsOf(ctx context.Context, docs []jobs.Job) []client.Job {
	list, states := make([]client.Job, len(docs)), s.replayStates()
	commandsFailing := sync.OnceValue(s.CommandView.FailedAgain)
	_ = jobs.InParallel(len(docs), func(i int) error {
		failed, pending := s.outcomeOf(ctx, docs[i], states)
		list[i] = s.JobOf(docs[i])
		if docs[i].Kind == string(client.ReplayCommands) {
			list[i].FailedAgain = commandsFailing()[docs[i].ID]
		}
		list[i].FailedAgainTotal = len(failed)
		list[i].Pending = pending
		list[i].AlreadyHandled = docs[i].AlreadyHandled()
		if !docs[i].Finished() { // a running job's stored progress lags behind the outcomes
			list[i].Done = min(max(list[i].Done, len(failed)+pending+docs[i].Refused), docs[i].Total)
		}
		return nil
	})
	return list
}

// ListFailedAgain returns a page of the events or commands that failed after a job replayed them.
func (s *Handlers) ListFailedAgain(ctx context.Context, r handler.In[client.ListFailedAgainParams, handler.None]) (handler.Out, error) {
	doc, _, err := s.loadJob(ctx, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	keys, _ := s.outcomeOf(ctx, doc, s.replayStates())
	from, err := strconv.Atoi(cmp.Or(r.Params.Cursor, "0"))
	if err != nil || from < 0 || from > len(keys) {
		return handler.Out{}, problem.ErrCursor
	}
	to := min(from+cmp.Or(r.Params.Limit, 50), len(keys))
	page := client.FailedAgainPage{Items: make([]client.FailedAgain, to-from)}
	if to < len(keys) {
		page.NextCursor = strconv.Itoa(to)
	}
	hidden := s.HiddenByOutbox(ctx)
	err = jobs.InParallel(to-from, func(i int) (err error) {
		page.Items[i], err = s.failedAgainItem(ctx, keys[from+i], hidden)
		return err
	})
	return handler.Out{Body: page}, err
}

// failedAgainItem describes a target that failed again. It includes the target's current state if that is still stored
// and the caller may view it.
func (s *Handlers) failedAgainItem(ctx context.Context, key string, hidden redact.Lists) (client.FailedAgain, error) {
	actor := access.ActorOf(ctx)
	subscription, id, isEvent := strings.Cut(key, ".")
	if !isEvent {
		item := client.FailedAgain{CommandId: key}
		if !actor.May(access.ViewCommands) {
			return item, nil
		}
		c, _, err := s.Commands.Get(ctx, key)
		if errors.Is(err, command.ErrNotFound) {
			return item, nil
		}
		item.Type = c.Type
		item.AggregateId = c.AggregateID
		item.Status = c.Status
		item.Exhausted = c.Exhausted
		item.ErrorMessage, _ = render.SplitStack(hidden.All.Text(c.ErrorMessage))
		return item, err
	}
	item := client.FailedAgain{EventId: id, Subscription: subscription}
	records, _ := s.Failures.Of(id)
	for i := range records {
		if r := &records[i]; r.Subscription == subscription && actor.MissingPermission(access.ViewEvents, r.Consumer) == "" {
			item.Type = r.EventType
			item.AggregateId = r.AggregateID
			item.Status = r.Status
			item.Exhausted = r.Exhausted
			item.ErrorMessage, _ = render.SplitStack(hidden.Of(r.Source).Text(r.ErrorMessage))
		}
	}
	return item, nil
}
