package across

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/idempotency"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/problem"
)

// These also serve tenants, who cannot choose an outbox. A tenant's answers name none.

// askOwnFirst runs an action in this server's outbox. It runs it in the others too if goOn accepts that answer, which
// comes first.
func askOwnFirst[T any](ctx context.Context, s *Handlers, r peers.Request, goOn func(peers.Answer) bool) (parts[T], error) {
	own, err := s.Peers.Call(ctx, s.Peers.Name(), r)
	if err != nil {
		return nil, err
	}
	all := parts[T]{decode[T](own)}
	if !goOn(own) {
		return all, nil
	}
	for _, a := range s.Peers.CallOthers(ctx, r, handler.TimeLeft(ctx)/2) {
		all = append(all, decode[T](a))
	}
	return all, nil
}

// RedeliverToWebhookEndpoint sends an event to an endpoint again, from the outbox that has it.
func (s *Handlers) RedeliverToWebhookEndpoint(ctx context.Context, r peers.Request) (handler.Out, error) {
	all, err := askOwnFirst[client.WebhookRedelivered](ctx, s, r, func(own peers.Answer) bool { return own.Status == http.StatusNotFound })
	if err != nil {
		return handler.Out{}, err
	}
	if found := all.found(); len(found) > 0 {
		return handler.Out{Body: *found[0].body}, nil
	}
	if i := slices.IndexFunc(all, func(p part[client.WebhookRedelivered]) bool { return p.Status != http.StatusNotFound && p.Status != 0 }); i >= 0 {
		return handler.Out{}, all[i].Err()
	}
	if len(all.unanswered()) > 0 {
		return handler.Out{}, problem.New(503, problem.CodeUnavailable, "the event was not found, but some events cannot be reached now: try again later")
	}
	return handler.Out{}, all[0].Err()
}

// ReplayToWebhookEndpoint previews or starts a job in each outbox. It returns this outbox's, with the totals of all.
func (s *Handlers) ReplayToWebhookEndpoint(ctx context.Context, r peers.Request) (handler.Out, error) {
	var asked struct{ DryRun, FailedOnly bool } // without the times, which have more forms than encoding/json reads
	if err := json.Unmarshal(r.Body, &asked); err != nil {
		return handler.Out{}, fmt.Errorf("admin: the body of a replay: %w", err)
	}
	goOn := func(own peers.Answer) bool { return own.Err() == nil && !asked.FailedOnly } // dead letters belong to the whole mesh
	if asked.DryRun {
		preview, err := s.previewReplay(ctx, r, goOn)
		return handler.Out{Body: preview, Incomplete: preview.Incomplete}, err
	}
	if access.TenantOf(ctx) != nil && !asked.FailedOnly { // check the tenant's limit before any outbox starts a job
		dryRun, err := asDryRun(r)
		if err != nil {
			return handler.Out{}, err
		}
		if _, err := s.previewReplay(ctx, dryRun, goOn); err != nil {
			return handler.Out{}, err
		}
	}
	job, missing, err := sumUp(ctx, s, r, goOn, func(sum, j *client.Job) {
		sum.Total += j.Total
		sum.WithoutCopy += j.WithoutCopy
		sum.Notes = append(sum.Notes, j.Notes...)
		sum.OtherJobs = append(sum.OtherJobs, j.Id)
	})
	job.Incomplete, job.OtherOutboxes = leftOut(ctx, missing)
	return handler.Out{Status: http.StatusAccepted, Location: peers.BasePath + "/jobs/" + job.Id, Body: job, Incomplete: job.Incomplete}, err
}

// previewReplay sums up a dry run in each outbox. It returns an error if any outbox finds the request invalid.
func (s *Handlers) previewReplay(ctx context.Context, r peers.Request, goOn func(peers.Answer) bool) (client.BatchPreview, error) {
	preview, missing, err := sumUp(ctx, s, r, goOn, func(sum, p *client.BatchPreview) {
		sum.Total += p.Total
		sum.Count += p.Count
		sum.Examined += p.Examined
		sum.WithoutCopy += p.WithoutCopy
		sum.Notes = append(sum.Notes, p.Notes...)
	})
	if err != nil {
		return preview, err
	}
	for _, a := range missing {
		if err := a.Err(); err != nil && problem.Of(err).Code == problem.CodeInvalid {
			return preview, err
		}
	}
	preview.Preview = "" // it would stand for one outbox
	preview.Incomplete, preview.OtherOutboxes = leftOut(ctx, missing)
	return preview, access.TenantOf(ctx).CheckReplayLimit(preview.Total)
}

// asDryRun returns the request that previews a replay.
func asDryRun(r peers.Request) (_ peers.Request, err error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(r.Body, &fields); err != nil {
		return r, fmt.Errorf("admin: the body of a replay: %w", err)
	}
	fields["dryRun"] = json.RawMessage("true")
	r.Header = r.Header.Clone()
	r.Header.Del(idempotency.Header)
	r.Body, err = json.Marshal(fields)
	return r, err
}

func leftOut(ctx context.Context, missing []peers.Answer) (incomplete bool, names []string) {
	if access.TenantOf(ctx) == nil {
		for _, a := range missing {
			names = append(names, a.Outbox.Name)
		}
	}
	return len(missing) > 0, names
}

// sumUp adds each other outbox's answer to that of this server's, and returns the answers that have no result.
func sumUp[T any](ctx context.Context, s *Handlers, r peers.Request, goOn func(peers.Answer) bool, add func(sum, other *T)) (sum T, missing []peers.Answer, err error) {
	all, err := askOwnFirst[T](ctx, s, r, goOn)
	if err == nil {
		err = all[0].Decode(&sum)
	}
	if err != nil {
		return sum, nil, err
	}
	for _, p := range all[1:] {
		if p.body == nil {
			missing = append(missing, p.Answer)
		} else {
			add(&sum, p.body)
		}
	}
	return sum, missing, nil
}
