package across

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/problem"
)

// Handlers has the operations that answer for all outboxes. Each takes the request that one outbox would get.
type Handlers struct{ *handler.Deps }

// A part is one outbox's answer with its decoded body.
type part[T any] struct {
	peers.Answer
	body *T // nil if the outbox did not answer, or lacks the record
}

// parts holds the answers to one request, this server's outbox first.
type parts[T any] []part[T]

// askAll runs a request in all outboxes. It returns an error if none answered.
func askAll[T any](ctx context.Context, s *Handlers, r peers.Request) (parts[T], error) {
	answers, err := s.Peers.CallAll(ctx, r)
	if err != nil {
		return nil, err
	}
	all := make(parts[T], len(answers))
	for i, a := range answers {
		all[i] = decode[T](a)
	}
	all.ownFirst()
	return all, all.errIfUnanswered()
}

func decode[T any](a peers.Answer) part[T] {
	p := part[T]{Answer: a}
	if a.Reason != "" || a.Status == http.StatusNotFound {
		return p
	}
	p.body = new(T)
	if err := a.Decode(p.body); err != nil {
		p.body = nil
		p.Reason = client.OutboxFailed
		p.Detail = "its answer cannot be read: " + err.Error()
	}
	return p
}

func (all parts[T]) ownFirst() {
	if i := slices.IndexFunc(all, func(p part[T]) bool { return p.Outbox.Own }); i > 0 {
		own := all[i]
		copy(all[1:], all[:i])
		all[0] = own
	}
}

// errIfUnanswered returns the first outbox's error if no outbox answered, as when a filter is invalid.
func (all parts[T]) errIfUnanswered() error {
	if len(all) == 0 || slices.ContainsFunc(all, func(p part[T]) bool { return p.Reason == "" }) {
		return nil
	}
	return cmp.Or(all[0].Err(), error(problem.New(503, problem.CodeUnavailable, all[0].Detail)))
}

// found returns the parts that have a body.
func (all parts[T]) found() parts[T] {
	return slices.DeleteFunc(slices.Clone(all), func(p part[T]) bool { return p.body == nil })
}

// asked returns the list of outboxes that a merged answer carries.
func (all parts[T]) asked() []client.OutboxAnswer {
	list := make([]client.OutboxAnswer, len(all))
	for i, p := range all {
		list[i] = p.Summary()
		list[i].Own = p.Outbox.Own
	}
	return list
}

// unanswered returns the names of the outboxes that did not answer.
func (all parts[T]) unanswered() (names []string) {
	for _, p := range all {
		if p.Reason != "" {
			names = append(names, p.Outbox.Name)
		}
	}
	return names
}

// notFound returns the error for a record that no outbox returned. It is a 404 only if all outboxes answered.
func (all parts[T]) notFound() error {
	for _, p := range all {
		if refusal, ok := errors.AsType[*problem.Problem](p.Err()); ok && len(refusal.Subscribers) > 0 { // the record is another team's
			return refusal
		}
	}
	missing := all.unanswered()
	if len(missing) == 0 && len(all) > 0 {
		return all[0].Err()
	}
	detail := fmt.Sprintf("nothing was found in %d of %d outboxes, and %s did not answer", len(all)-len(missing), len(all), firstFew(missing))
	if i := slices.IndexFunc(all, func(p part[T]) bool { return p.Reason != "" }); len(missing) == 1 {
		detail += ": " + all[i].Detail
	}
	return problem.New(503, problem.CodeUnavailable, detail)
}

// firstFew joins the first three names and counts the rest.
func firstFew(names []string) string {
	const maxShown = 3
	if len(names) <= maxShown+1 {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxShown], ", "), len(names)-maxShown)
}

// sentence ends a text with one period.
func sentence(text string) string { return strings.TrimSuffix(text, ".") + "." }
