package peers

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/obs/version"
)

// An announcer keeps the server's outbox in the directory. It writes when the server starts, when its ids or
// permissions change, and when the entry is lost. It does not correct another server's entry for the same outbox, or
// two servers with different settings would overwrite each other forever.
type announcer struct {
	p         *Peers
	announced string // the source id that was last announced
	named     string // the name that was last published
	denied    bool
	warned    bool
}

// ownEntry returns the server's outbox as the directory has it, or else as the server would announce it.
func (p *Peers) ownEntry(entries map[string]entry) entry {
	e := p.describe()
	stored, found := entries[e.Source]
	if found {
		return stored
	}
	if e.Source == "" && e.Name != "" { // Postgres has not answered yet, so only the chosen name identifies the outbox
		same := slices.DeleteFunc(slices.Collect(maps.Values(entries)), func(other entry) bool { return other.Name != e.Name || other.Database != e.Database })
		if len(same) == 1 {
			return same[0]
		}
	}
	e.Since = claimedSince(e, entries)
	return e
}

func (p *Peers) describe() entry {
	e := entry{Name: p.cfg.Name, Database: p.cfg.Outbox.Name, ConsoleURL: p.cfg.ConsoleURL, Version: version.Program(), Denied: p.denied.Load()}
	e.HiddenFields = append([]string{}, p.cfg.HiddenFields...)
	if id := p.cfg.Outbox.Last.Load(); id != nil {
		e.Source = id.Current()
		e.Former = id.All()[1:]
	}
	return e
}

// claimedSince returns when an outbox first claimed its name, under any of its ids.
func claimedSince(e entry, entries map[string]entry) time.Time {
	since := time.Now().UTC()
	for _, source := range append([]string{e.Source}, e.Former...) {
		if earlier, found := entries[source]; found && earlier.WantedName() == e.WantedName() && earlier.Since.Before(since) {
			since = earlier.Since
		}
	}
	return since
}

// step does whatever is missing for other servers to reach this one.
func (a *announcer) step(ctx context.Context, l *listener) error {
	p := a.p
	if !isClosed(p.directory.loaded) || !p.cfg.Mesh.Conn().IsConnected() {
		return nil
	}
	id, err := a.connect(ctx, l)
	closeOnce(p.listening)
	if err != nil {
		return err
	}
	if id.Unadopted() { // a copy's rows still belong to its original, for which this server may have answered so far
		return l.answerFor(ctx)
	}
	// Callers may still know the outbox by its location, which it had until its first relay started.
	if err := l.answerFor(ctx, id.Current(), id.Location()); err != nil {
		return err
	}
	e := p.describe()
	if e.Source != a.announced || e.Denied != a.denied || !p.directory.announced(e.Source) {
		if err := a.announce(ctx, e); err != nil {
			return err
		}
		a.announced = e.Source
		a.denied = e.Denied
		a.named = ""
	}
	if name := p.Name(); name != a.named {
		if err := outboxname.Publish(ctx, p.cfg.Mesh.JetStream(), p.cfg.Mesh.Names, e.Source, name); err != nil {
			return err
		}
		a.named = name
	}
	return nil
}

// connect prepares the server to ask others, and returns its outbox's ids.
func (a *announcer) connect(ctx context.Context, l *listener) (bucket.OutboxID, error) {
	p := a.p
	p.directory.mu.Lock()
	hasKey := p.directory.docs.hasKey
	p.directory.mu.Unlock()
	if !hasKey {
		if err := p.ensureKey(ctx); err != nil {
			return bucket.OutboxID{}, err
		}
	}
	if err := l.open(ctx); err != nil {
		return bucket.OutboxID{}, err
	}
	// Once there is a source id, the registration reads it again when it changes.
	if id := p.cfg.Outbox.Last.Load(); id != nil && id.Source != "" {
		return *id, nil
	}
	return p.cfg.Outbox.Read(ctx)
}

func (a *announcer) announce(ctx context.Context, e entry) error {
	p, d := a.p, &a.p.directory
	d.mu.Lock()
	e.Since = claimedSince(e, d.docs.entries)
	e.At = time.Now().UTC()
	d.mu.Unlock()
	data, err := json.Marshal(e)
	if err != nil {
		return err
	}
	_, revision, _, err := p.bucket.Get(ctx, entryKey+e.Source)
	if err != nil {
		return err
	}
	if _, err := p.bucket.Put(ctx, entryKey+e.Source, data, revision, 0); err != nil {
		return err
	}
	d.mu.Lock()
	d.docs.apply(entryKey+e.Source, data)
	d.mu.Unlock()
	wake(p.relays.wake)
	for _, former := range e.Former {
		if d.announced(former) {
			if err := p.remove(ctx, entryKey+former); err != nil {
				return err
			}
		}
	}
	if name := p.Name(); name != e.WantedName() && !a.warned {
		a.warned = true
		p.log.Warn().Str("wanted", e.WantedName()).Str("name", name).Msg("another outbox has this outbox's name")
	}
	return nil
}
