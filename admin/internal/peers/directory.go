package peers

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/text/clip"
)

// Keys in the bucket mesh-admin. The filter outbox.* matches only registrations.
const (
	registrationKey = outboxname.RegistrationKey
	entryKey        = outboxname.EntryKey
	secretKey       = "outbox.peers.key"
)

const (
	// RegistrationTTL is how long a [Registration] counts.
	RegistrationTTL = 10 * time.Minute
	contactLifetime = 10 * time.Second // how long the result of a request or ping stands for a server's state
	pingTimeout     = 300 * time.Millisecond
	startTimeout    = 2 * time.Second // how long a request waits for a server that has just started
	noDirectory     = "the directory of outboxes was not read yet, because NATS does not answer: try again"
)

type entry = outboxname.Entry

// A Registration is the document that an admin server renews once a minute.
type Registration struct {
	client.Outbox
	Location string `json:"location,omitempty"` // of the outbox
}

// The directory is a server's copy of the announcements.
type directory struct {
	loaded chan struct{} // closed when the bucket has been read once

	mu       sync.Mutex
	docs     documents
	contacts map[string]contact

	lost   map[string]entry // the entries that the last reload lacked, as after a lost NATS store
	lostAt time.Time
}

type documents struct {
	entries       map[string]entry
	registrations map[string]Registration
	hasKey        bool
}

// A contact is the last result of asking an outbox.
type contact struct {
	at       time.Time
	answered bool
}

func (d *documents) apply(name string, data []byte) {
	if name == secretKey {
		d.hasKey = parseKey(data) != nil
	} else if source, ok := strings.CutPrefix(name, entryKey); ok {
		applyJSON(d.entries, source, data)
	} else if source := strings.TrimPrefix(name, registrationKey); !strings.Contains(source, ".") {
		applyJSON(d.registrations, source, data)
	}
}

func applyJSON[T any](to map[string]T, source string, data []byte) {
	var v T
	if json.Unmarshal(data, &v) != nil {
		delete(to, source)
		return
	}
	to[source] = v
}

func (p *Peers) followDirectory(ctx context.Context) {
	d := &p.directory
	var reading *documents // collects a full reload, and then replaces the copy
	p.bucket.Follow(ctx, registrationKey+">", func(name string, data []byte) {
		if name == secretKey {
			if k := parseKey(data); k != nil {
				p.key.Store(k)
			}
		}
		if reading != nil {
			reading.apply(name, data)
			return
		}
		if own := p.cfg.Outbox.Last.Load(); own != nil && bytes.Contains(data, []byte(own.Location())) {
			p.ownIDs(ctx) // renews them, since another server of this outbox may have seen its first source id sooner
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.apply(name, data)
		if strings.HasPrefix(name, entryKey) { // a server has started, so an earlier failure says nothing
			delete(d.contacts, strings.TrimPrefix(name, entryKey))
		}
	}, streamread.Follower{
		PollInterval: 10 * time.Second,
		OnBegin: func() {
			reading = &documents{entries: map[string]entry{}, registrations: map[string]Registration{}}
		},
		OnCaughtUp: func(streamread.Moment) {
			if reading == nil {
				return
			}
			d.mu.Lock()
			defer d.mu.Unlock()
			d.replace(*reading)
			reading = nil
			closeOnce(d.loaded)
			wake(p.changed)
			wake(p.relays.wake)
		},
		OnError: func(err error) { p.log.Debug().Err(err).Msg("cannot watch the directory of outboxes") },
	})
}

// announceGrace is how long an outbox that NATS has lost stays listed, so that no answer leaves it out silently.
const announceGrace = time.Minute

// replace takes the documents of a reload. The caller holds the lock.
func (d *directory) replace(docs documents) {
	known := d.entries()
	maps.DeleteFunc(known, func(source string, _ entry) bool { _, has := docs.entries[source]; return has })
	d.docs = docs
	d.lost = known
	d.lostAt = time.Now()
}

// apply takes one change. The caller holds the lock.
func (d *directory) apply(name string, data []byte) {
	d.docs.apply(name, data)
	delete(d.lost, strings.TrimPrefix(name, entryKey))
}

// entries returns a copy of the entries, with those that were lost a moment ago. The caller holds the lock.
func (d *directory) entries() map[string]entry {
	all := map[string]entry{}
	if time.Since(d.lostAt) < announceGrace {
		maps.Copy(all, d.lost)
	}
	maps.Copy(all, d.docs.entries)
	return all
}

// awaitDirectory waits briefly for a server that has just started. It reports whether the directory is known.
func (p *Peers) awaitDirectory(ctx context.Context) bool {
	p.await(ctx, p.directory.loaded, p.relays.sampled, p.listening)
	return isClosed(p.directory.loaded) && !p.relays.blind()
}

// await waits briefly for steps of the server's start, unless NATS is unreachable.
func (p *Peers) await(ctx context.Context, steps ...chan struct{}) {
	if !p.cfg.Mesh.Conn().IsConnected() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, step := range steps {
		select {
		case <-step:
		case <-ctx.Done():
		}
	}
}

func (d *directory) entry(source string) (e entry, found bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e, found = d.docs.entries[source]
	return e, found
}

func (d *directory) announced(source string) bool {
	_, found := d.entry(source)
	return found
}

func (d *directory) noteContact(source string, answered bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.contacts == nil {
		d.contacts = map[string]contact{}
	}
	d.contacts[source] = contact{time.Now(), answered}
}

func (d *directory) adminState(source string) client.OutboxInfoAdmin {
	d.mu.Lock()
	defer d.mu.Unlock()
	e, announced := d.docs.entries[source]
	last, asked := d.contacts[source]
	_, registered := d.docs.registrations[source]
	switch {
	case announced && (last.answered || !asked && !e.Denied):
		return client.OutboxAdminRunning
	case e.Denied:
		return client.OutboxAdminDenied
	case announced || registered:
		return client.OutboxAdminStopped
	}
	return client.OutboxAdminNone
}

// announcedAs returns the id under which an outbox's admin server is announced, and answers. A first relay gives its
// outbox a source id. Until the server has announced that id, it is known by the outbox's location.
func (p *Peers) announcedAs(source string) string {
	relay := p.relays.states()[source]
	p.directory.mu.Lock()
	defer p.directory.mu.Unlock()
	return p.directory.docs.announcedAs(source, relay)
}

func (d *documents) announcedAs(source string, r relay) string {
	location := cmp.Or(r.location, d.registrations[source].Location)
	_, bySource := d.entries[source]
	_, byLocation := d.entries[location]
	if byLocation && !bySource {
		return location
	}
	return source
}

// known returns the outboxes that the server knows of, sorted by name. It sends no request.
func (p *Peers) known() []client.OutboxInfo {
	p.directory.mu.Lock()
	entries, registrations := p.directory.entries(), maps.Clone(p.directory.docs.registrations)
	p.directory.mu.Unlock()
	relays := p.relays.states() // before the own entry, whose id a sample renews
	own := p.ownEntry(entries)
	entries[own.Source] = own
	addUnannounced := func(source, location string, e entry) {
		if _, has := entries[source]; has {
			return
		}
		if earlier, has := entries[location]; has && location != "" && location != own.Source { // see announcedAs
			e = earlier
			delete(entries, location)
		}
		e.Source = source
		entries[source] = e
	}
	for source, r := range registrations {
		if time.Since(r.SeenAt) < RegistrationTTL {
			addUnannounced(source, r.Location, entry{Database: r.Name, ConsoleURL: r.ConsoleUrl})
		}
	}
	for source, relay := range relays {
		addUnannounced(source, relay.location, entry{Database: relay.database})
	}
	for _, e := range slices.Collect(maps.Values(entries)) {
		for _, former := range e.Former {
			if former != own.Source {
				delete(entries, former)
			}
		}
	}
	list := make([]client.OutboxInfo, 0, len(entries))
	for source, name := range outboxname.Unique(entries) {
		e, relay := entries[source], relays[source]
		o := client.OutboxInfo{
			Name: name, Source: source, Database: e.Database, Own: source == own.Source, Version: e.Version, ConsoleUrl: e.ConsoleURL,
			Admin: p.directory.adminState(p.announcedAs(source)), AdminSeenAt: e.At, Relay: cmp.Or(relay.state, client.OutboxRelayUnknown),
		}
		if seen := registrations[source].SeenAt; seen.After(e.At) {
			o.AdminSeenAt = seen
		}
		if o.Relay == client.OutboxRelaySilent {
			o.RelaySeenAt = relay.activeAt
		}
		if o.Own {
			o.Admin = client.OutboxAdminRunning
		}
		list = append(list, o)
	}
	slices.SortFunc(list, func(a, b client.OutboxInfo) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Name returns the name of this server's outbox.
func (p *Peers) Name() string {
	list := p.known()
	return list[slices.IndexFunc(list, func(o client.OutboxInfo) bool { return o.Own })].Name
}

// Names returns the name of each known outbox by its source id. It sends no request.
func (p *Peers) Names() map[string]string {
	names := map[string]string{}
	for _, o := range p.known() {
		names[o.Source] = o.Name
	}
	return names
}

// List returns the mesh's outboxes by name, this server's among them. It pings the admin servers whose state is not
// known. While NATS is unreachable, it returns the last known list.
func (p *Peers) List(ctx context.Context) ([]client.OutboxInfo, error) {
	if !p.awaitDirectory(ctx) {
		return nil, problem.New(503, problem.CodeUnavailable, noDirectory).WithHeader("Retry-After", "1")
	}
	p.relays.hurry()
	var wg sync.WaitGroup
	for _, o := range p.known() {
		id := p.announcedAs(o.Source)
		p.directory.mu.Lock()
		last := p.directory.contacts[id]
		p.directory.mu.Unlock()
		// A ping that nobody receives costs next to nothing, so a server that is back shows at once.
		if !o.Own && p.directory.announced(id) && !p.denied.Load() && (!last.answered || time.Since(last.at) > contactLifetime) {
			wg.Go(func() { p.ping(ctx, id) })
		}
	}
	wg.Wait()
	return p.known(), nil
}

// ping notes whether an admin server listens for an outbox. One that is slow to respond does.
func (p *Peers) ping(ctx context.Context, source string) {
	c := p.converse(nil, p.askSubject(source))
	defer c.close()
	if p.cfg.Mesh.Conn().PublishRequest(c.other, c.own, nil) != nil {
		return
	}
	select {
	case msg := <-c.mail:
		p.directory.noteContact(source, !noResponders(msg))
	case <-time.After(pingTimeout):
		if p.directory.adminState(source) == client.OutboxAdminRunning {
			p.directory.noteContact(source, true)
		}
	case <-ctx.Done():
	}
}

// Find returns the outbox with a name or id, or a 404 problem that lists the names.
func (p *Peers) Find(ctx context.Context, outbox string) (client.OutboxInfo, error) {
	loaded := p.awaitDirectory(ctx)
	var names []string
	for _, o := range p.known() {
		if o.Name == outbox || outbox != "" && slices.Contains(p.SourcesOf(o.Source), outbox) {
			return o, nil
		}
		names = append(names, o.Name)
	}
	if !loaded {
		return client.OutboxInfo{}, problem.New(503, problem.CodeUnavailable, noDirectory).WithHeader("Retry-After", "1")
	}
	detail := fmt.Sprintf("the mesh has no outbox %.80q; it has %s", outbox, clip.Text(strings.Join(names, ", "), 500))
	return client.OutboxInfo{}, problem.New(404, problem.CodeNoOutbox, detail).WithField("outbox", "is not the name of an outbox")
}

// Forget removes an outbox's announcements. A running admin server announces it again, and it stays listed while its
// durable exists.
func (p *Peers) Forget(ctx context.Context, source string) error {
	for _, name := range []string{entryKey + p.announcedAs(source), registrationKey + source} {
		if err := p.remove(ctx, name); err != nil {
			return err
		}
	}
	p.relays.sample(ctx, p)
	return nil
}

func (p *Peers) remove(ctx context.Context, name string) error {
	_, revision, found, err := p.bucket.Get(ctx, name)
	if err == nil && found {
		err = p.bucket.Remove(ctx, name, revision)
	}
	if err == nil {
		p.directory.mu.Lock()
		defer p.directory.mu.Unlock()
		p.directory.apply(name, nil)
	}
	return err
}

// SourcesOf returns an outbox's current source id, and its former ones.
func (p *Peers) SourcesOf(source string) []string {
	if id := p.announcedAs(source); id != source {
		return []string{source, id}
	}
	p.directory.mu.Lock()
	defer p.directory.mu.Unlock()
	return append([]string{source}, p.directory.docs.entries[source].Former...)
}
