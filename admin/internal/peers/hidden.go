package peers

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/redact"
)

const (
	askInterval  = 5 * time.Second
	ownIDTimeout = time.Second
)

// hiddenFields holds what the directory lacks: the lists of admin servers whose release does not announce them.
type hiddenFields struct {
	asked chan struct{} // closed after the first round of questions
	wake  chan struct{}

	mu    sync.Mutex
	told  map[string]toldFields   // by source id
	lists map[string]*redact.List // by their fields, so that each pattern is compiled once
}

// toldFields is a server's answer. It holds until the outbox is announced again, because a restart may change the list.
type toldFields struct {
	fields      []string
	answered    bool
	announcedAt time.Time
}

// HiddenFields returns the lists that apply to the records in NATS, which all outboxes share. Each includes this
// server's own fields. It waits only for a server that has just started.
func (p *Peers) HiddenFields(ctx context.Context) redact.Lists {
	p.await(ctx, p.hidden.asked)
	own := p.ownIDs(ctx)
	relays := p.relays.states()
	p.directory.mu.Lock()
	defer p.directory.mu.Unlock()
	p.hidden.mu.Lock()
	defer p.hidden.mu.Unlock()

	lists := redact.Lists{BySource: map[string]*redact.List{}}
	var all []string
	add := func(fields []string, sources ...string) {
		all = append(all, fields...)
		list := p.hidden.listOf(fields, p.cfg.HiddenFields)
		for _, source := range sources {
			lists.BySource[source] = list
		}
	}
	docs := &p.directory.docs
	for source, e := range docs.entries {
		if fields, known := p.hidden.of(e); known && !slices.Contains(own, source) {
			add(fields, append([]string{source}, e.Former...)...)
		}
	}
	for _, source := range slices.Concat(slices.Collect(maps.Keys(relays)), slices.Collect(maps.Keys(docs.registrations))) {
		if list, known := lists.BySource[docs.announcedAs(source, relays[source])]; known {
			lists.BySource[source] = list
		}
	}
	add(nil, own...)

	// Only outboxes that have had an admin server count here. Otherwise one lone relay would hide all commands for good.
	complete := isClosed(p.directory.loaded)
	for _, source := range slices.Concat(slices.Collect(maps.Keys(docs.entries)), slices.Collect(maps.Keys(docs.registrations))) {
		_, known := lists.BySource[source]
		_, announced := docs.entries[source]
		complete = complete && (known || !announced && time.Since(docs.registrations[source].SeenAt) > RegistrationTTL)
	}
	lists.All = redact.Unknown
	if complete {
		lists.All = p.hidden.listOf(all, p.cfg.HiddenFields)
	}
	return lists
}

// ownIDs returns the ids of this server's outbox. The first relay may have given it one a moment ago.
func (p *Peers) ownIDs(ctx context.Context) []string {
	id := p.cfg.Outbox.Last.Load()
	if id == nil {
		return nil
	}
	if id.Source == "" {
		ctx, cancel := context.WithTimeout(ctx, ownIDTimeout)
		defer cancel()
		if now, err := p.cfg.Outbox.Read(ctx); err == nil {
			return now.All()
		}
	}
	return id.All()
}

// of returns the fields that an outbox hides. The caller holds mu.
func (h *hiddenFields) of(e entry) (fields []string, known bool) {
	if e.HiddenFields != nil {
		return e.HiddenFields, true
	}
	told := h.told[e.Source]
	return told.fields, told.answered && told.announcedAt.Equal(e.At)
}

// listOf returns the union of two lists. The caller holds mu.
func (h *hiddenFields) listOf(a, b []string) *redact.List {
	fields := slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
	key := strings.Join(fields, "\n")
	if _, found := h.lists[key]; !found {
		h.lists[key] = redact.NewList(fields)
	}
	return h.lists[key]
}

// askForHiddenFields asks the admin servers that announce no list. It keeps asking, because during a restart the answer
// may come from a server with the old settings.
func (p *Peers) askForHiddenFields(ctx context.Context) {
	select {
	case <-p.listening:
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		p.directory.mu.Lock()
		entries := maps.Clone(p.directory.docs.entries)
		p.directory.mu.Unlock()
		var wg sync.WaitGroup
		for _, e := range entries {
			if e.HiddenFields == nil {
				wg.Go(func() { p.askOutbox(ctx, e) })
			}
		}
		wg.Wait()
		closeOnce(p.hidden.asked)
		select {
		case <-ctx.Done():
		case <-p.hidden.wake:
		case <-time.After(askInterval):
		}
	}
}

func (p *Peers) askOutbox(ctx context.Context, e entry) {
	ctx, cancel := context.WithTimeout(ctx, p.Timeout())
	defer cancel()
	const name = "admin server" // needs no permission
	ctx = access.WithActor(ctx, access.Actor{Name: name, Person: &access.Person{Name: name}})
	var me client.Me
	err := p.call(ctx, client.OutboxInfo{Name: e.WantedName(), Source: e.Source}, Request{Path: "/me"}).Decode(&me)
	p.hidden.mu.Lock()
	defer p.hidden.mu.Unlock()
	switch told, asked := p.hidden.told[e.Source]; {
	case err == nil:
		p.hidden.told[e.Source] = toldFields{me.HiddenFields, true, e.At}
	case (!asked || !told.announcedAt.Equal(e.At)) && !errors.Is(ctx.Err(), context.Canceled):
		p.hidden.told[e.Source] = toldFields{announcedAt: e.At}
		p.log.Warn().Err(err).Str("outbox", e.WantedName()).Msg("an outbox's hidden fields are unknown, so all fields are hidden")
	}
}
