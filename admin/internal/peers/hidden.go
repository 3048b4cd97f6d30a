package peers

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/admin/internal/redact"
)

const ownIDTimeout = time.Second

// hiddenFields caches lists, so that each pattern is compiled once.
type hiddenFields struct {
	mu    sync.Mutex
	lists map[string]*redact.List // by their fields
}

// HiddenFields returns the lists that apply to the records in NATS, which all outboxes share. Each includes this
// server's own fields. It waits only for a server that has just started.
func (p *Peers) HiddenFields(ctx context.Context) redact.Lists {
	p.await(ctx, p.listening)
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
		if e.HiddenFields != nil && !slices.Contains(own, source) { // without a list, all fields stay hidden
			add(e.HiddenFields, append([]string{source}, e.Former...)...)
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

// listOf returns the union of two lists. The caller holds mu.
func (h *hiddenFields) listOf(a, b []string) *redact.List {
	fields := slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
	key := strings.Join(fields, "\n")
	if _, found := h.lists[key]; !found {
		h.lists[key] = redact.NewList(fields)
	}
	return h.lists[key]
}
