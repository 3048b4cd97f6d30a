package across

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/problem"
)

const defaultLimit = 50

// ListEvents returns a page of the events of all outboxes.
func (s *Handlers) ListEvents(ctx context.Context, r peers.Request) (handler.Out, error) {
	byFailure := r.Query.Get("sort") == "failed"
	page, err := search(ctx, s, r, func(e *client.Event) (time.Time, *string) {
		if byFailure {
			return e.UpdatedAt, &e.Outbox
		}
		return e.CreatedAt, &e.Outbox
	})
	return handler.Out{Body: client.EventPage{Items: page.Items, NextCursor: page.NextCursor, SearchedTo: page.SearchedTo, Asked: page.asked}}, err
}

// ListPublishedEvents returns a page of the published events of all outboxes.
func (s *Handlers) ListPublishedEvents(ctx context.Context, r peers.Request) (handler.Out, error) {
	page, err := search(ctx, s, r, func(e *client.PublishedEvent) (time.Time, *string) { return e.CreatedAt, &e.Outbox })
	return handler.Out{Body: client.PublishedEventPage{Items: page.Items, NextCursor: page.NextCursor, SearchedTo: page.SearchedTo, Asked: page.asked}}, err
}

type page[T any] struct {
	Items      []T       `json:"items"`
	NextCursor string    `json:"nextCursor"`
	SearchedTo time.Time `json:"searchedTo"`
	asked      []client.OutboxAnswer
}

// search merges one page of each outbox, newest first. fields returns an item's time and its field for the outbox.
//
// An outbox's cursor is opaque and marks the end of a page. So an outbox whose page fits only in part is asked again
// for just that many items. No item is then skipped or repeated, even while events are written.
func search[T any](ctx context.Context, s *Handlers, r peers.Request, fields func(*T) (time.Time, *string)) (page[T], error) {
	limit, err := strconv.Atoi(r.Query.Get("limit"))
	if err != nil {
		limit = defaultLimit
	}
	at, err := parseCursors(r.Query.Get("cursor"))
	if err != nil {
		return page[T]{}, err
	}
	outboxes, err := s.Peers.List(ctx)
	if err != nil {
		return page[T]{}, err
	}
	all, limits := make(parts[page[T]], len(outboxes)), make([]int, len(outboxes))
	for i, o := range outboxes {
		all[i].Outbox = o
	}
	all.ownFirst()
	var open parts[page[T]] // the outboxes whose lists have not ended
	for i := range all {
		if !at.ended(all[i].Outbox) {
			limits[i] = limit
		}
	}
	fetchPages(ctx, s, r, at, all, limits)
	for i := range all {
		if limits[i] > 0 {
			open = append(open, all[i])
		}
	}
	if err := open.errIfUnanswered(); err != nil {
		return page[T]{}, err
	}
	_, taken := newest(all, limit, fields)
	more := false
	for i, p := range all {
		limits[i] = 0
		switch {
		case p.body == nil || taken[i] == len(p.body.Items):
		case taken[i] == 0:
			all[i].body = nil
			more = true
		default:
			limits[i] = taken[i]
		}
	}
	fetchPages(ctx, s, r, at, all, limits)
	merged := page[T]{asked: all.asked()}
	merged.Items, _ = newest(all, limit, fields)
	for _, p := range all.found() {
		at[cursorKey(p.Outbox)] = p.body.NextCursor
		more = more || p.body.NextCursor != ""
		if p.body.SearchedTo.After(merged.SearchedTo) {
			merged.SearchedTo = p.body.SearchedTo
		}
	}
	if more {
		merged.NextCursor = at.String()
	}
	return merged, nil
}

// fetchPages asks each outbox whose limit is not 0 for a page, and stores the answer in all.
func fetchPages[T any](ctx context.Context, s *Handlers, r peers.Request, at cursors, all parts[page[T]], limits []int) {
	var calls sync.WaitGroup
	for i, limit := range limits {
		if limit == 0 {
			continue
		}
		o, one := all[i].Outbox, r
		one.Query = url.Values{}
		maps.Copy(one.Query, r.Query)
		one.Query.Set("limit", strconv.Itoa(limit))
		one.Query.Del("cursor")
		if at[cursorKey(o)] != "" {
			one.Query.Set("cursor", at[cursorKey(o)])
		}
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, s.Peers.Timeout())
			defer cancel()
			a, err := s.Peers.Call(ctx, cmp.Or(o.Source, o.Name), one)
			if err != nil {
				a = peers.Answer{Outbox: o, Reason: client.OutboxFailed, Detail: problem.Of(err).Detail}
			}
			all[i] = decode[page[T]](a)
		})
	}
	calls.Wait()
}

// newest merges the pages up to a limit, and counts the items taken from each. It keeps each page's own order.
func newest[T any](all parts[page[T]], limit int, fields func(*T) (time.Time, *string)) (items []T, taken []int) {
	items = []T{}
	taken = make([]int, len(all))
	for len(items) < limit {
		next, latest := -1, time.Time{}
		for i, p := range all {
			if p.body == nil || taken[i] == len(p.body.Items) {
				continue
			}
			if at, _ := fields(&p.body.Items[taken[i]]); next < 0 || at.After(latest) {
				next = i
				latest = at
			}
		}
		if next < 0 {
			break
		}
		item := &all[next].body.Items[taken[next]]
		_, outbox := fields(item)
		*outbox = all[next].Outbox.Name
		items = append(items, *item)
		taken[next]++
	}
	return items, taken
}

// cursors holds each outbox's cursor under its cursorKey. An empty cursor means that the outbox's list has ended. An
// outbox without an entry is at its start.
type cursors map[string]string

const cursorPrefix = "all"

// cursorKey is short, so that the cursors of all outboxes fit into a URL.
func cursorKey(o client.OutboxInfo) string { return bucket.Digest(o.Source)[:10] }

func (c cursors) ended(o client.OutboxInfo) bool {
	cursor, begun := c[cursorKey(o)]
	return begun && cursor == ""
}

func (c cursors) String() string {
	entries := []string{cursorPrefix}
	for _, key := range slices.Sorted(maps.Keys(c)) {
		entries = append(entries, key+":"+c[key])
	}
	return strings.Join(entries, ",")
}

func parseCursors(text string) (cursors, error) {
	c := cursors{}
	if text == "" {
		return c, nil
	}
	entries := strings.Split(text, ",")
	if entries[0] != cursorPrefix {
		return nil, problem.ErrCursor
	}
	for _, entry := range entries[1:] {
		key, cursor, ok := strings.Cut(entry, ":")
		if !ok {
			return nil, problem.ErrCursor
		}
		c[key] = cursor
	}
	return c, nil
}
