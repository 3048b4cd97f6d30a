package endpoints

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// A directory is an in-memory cache of the endpoints and the catalog's names. A sync costs one request if nothing has changed.
// Cached endpoints are replaced, never modified, so callers can share them.
type directory struct {
	documents engine.Documents
	changed   func(id string) // called after an endpoint was added, replaced or removed; may be nil

	syncLock      chan struct{} // a mutex that a context can interrupt; guards the next three fields
	bucketCreated time.Time     // when the bucket was created, to detect a recreated bucket
	nextSeq       uint64        // the first stream sequence not yet read
	lastSyncStart time.Time     // when the latest successful sync began

	catalog typeSet

	mu     sync.RWMutex
	byID   map[string]*Endpoint
	queued map[consumerTenant][]*Endpoint
	broken map[string]error // decoding errors, by endpoint id
}

// A consumerTenant is the key by which endpoints with a queue are looked up for an event: a consumer and a tenant,
// which may be empty.
type consumerTenant struct{ consumer, tenant string }

// fullReloadAge is the age at which the directory is reloaded in full. It is well below the hour for which the bucket
// keeps delete markers.
const fullReloadAge = 30 * time.Minute

func newDirectory(d engine.Documents) *directory {
	return &directory{documents: d, syncLock: make(chan struct{}, 1), byID: map[string]*Endpoint{}, queued: map[consumerTenant][]*Endpoint{}, broken: map[string]error{}}
}

// sync returns when the directory has every change that was stored before the call. Concurrent calls share a request.
func (d *directory) sync(ctx context.Context) error {
	called := time.Now()
	select {
	case d.syncLock <- struct{}{}:
		defer func() { <-d.syncLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if d.lastSyncStart.After(called) {
		return nil
	}
	if err := d.read(ctx); err != nil {
		return fmt.Errorf("webhook: read the endpoints: %w", err)
	}
	return nil
}

func (d *directory) read(ctx context.Context) error {
	began, js := time.Now(), d.documents.Mesh.JetStream()
	opening, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	stream, err := js.Stream(opening, d.documents.Stream())
	if err != nil {
		return err
	}
	info, from := *stream.CachedInfo(), d.nextSeq
	var missing map[string]*Endpoint
	var missingTypes []string
	if !info.Created.Equal(d.bucketCreated) || info.State.LastSeq+1 < from || info.State.Msgs < uint64(len(d.byID)) || began.Sub(d.lastSyncStart) > fullReloadAge {
		from = 1
		missing = maps.Clone(d.byID)
		missingTypes = d.catalog.list()
		for id := range d.broken {
			missing[id] = nil
		}
	}
	if from <= info.State.LastSeq {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		prefix := d.documents.Subject(keyPrefix)
		err := streamread.Source{JS: js, Stream: d.documents.Stream(), Subject: d.documents.Subject(">"), Opened: stream}.Between(ctx, from, 0, func(msg *streamread.Message) bool {
			from = msg.Seq + 1
			if name, isType := strings.CutPrefix(msg.Subject, d.documents.Subject(hookstream.CatalogPrefix)); isType {
				missingTypes = slices.DeleteFunc(missingTypes, func(other string) bool { return other == name })
				d.catalog.set(name, !msg.Deleted())
			}
			id, isEndpoint := strings.CutPrefix(msg.Subject, prefix)
			if !isEndpoint || strings.Contains(id, ".") {
				return true
			}
			delete(missing, id)
			if msg.Deleted() {
				d.set(id, nil, nil)
			} else if e, err := decode(keyPrefix+id, msg.Data, msg.Seq); err != nil {
				d.set(id, nil, err)
			} else {
				e.catalog = &d.catalog
				d.set(e.ID, &e, nil)
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	for id := range missing {
		d.set(id, nil, nil)
	}
	for _, name := range missingTypes {
		d.catalog.set(name, false)
	}
	d.bucketCreated = info.Created
	d.nextSeq = max(from, info.State.LastSeq+1)
	d.lastSyncStart = began
	return nil
}

// set replaces an endpoint; nil removes it.
func (d *directory) set(id string, e *Endpoint, broken error) {
	if d.changed != nil {
		defer d.changed(id)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if old := d.byID[id]; old != nil {
		for _, consumer := range old.Consumers {
			key := consumerTenant{consumer, old.Tenant}
			d.queued[key] = slices.DeleteFunc(d.queued[key], func(o *Endpoint) bool { return o == old })
			if len(d.queued[key]) == 0 {
				delete(d.queued, key)
			}
		}
	}
	delete(d.byID, id)
	delete(d.broken, id)
	if broken != nil {
		d.broken[id] = broken
	}
	if e == nil {
		return
	}
	d.byID[id] = e
	for _, consumer := range e.Consumers {
		if key := (consumerTenant{consumer, e.Tenant}); e.Queued() {
			d.queued[key] = append(d.queued[key], e)
		}
	}
}

func (d *directory) get(id string) *Endpoint {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.byID[id]
}

// all returns the endpoints in no particular order. If any document could not be decoded, it also returns one such
// error.
func (d *directory) all() (list []*Endpoint, broken error) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, broken = range d.broken {
		break
	}
	return slices.AppendSeq(make([]*Endpoint, 0, len(d.byID)), maps.Values(d.byID)), broken
}

// matching returns the queued endpoints whose filters accept an event.
func (d *directory) matching(event *mesh.Event) (list []*Endpoint) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, tenant := range slices.Compact([]string{"", event.Headers[TenantHeader]}) {
		for _, e := range d.queued[consumerTenant{event.Consumer, tenant}] {
			if e.Passes(event) {
				list = append(list, e)
			}
		}
	}
	return list
}

// Current is like [Registry.List], but cheaper for frequent callers: it reads only the changes since the last call. The
// returned endpoints are shared, and must not be modified.
func (r Registry) Current(ctx context.Context) ([]*Endpoint, error) {
	if err := r.directory.sync(ctx); err != nil {
		return nil, err
	}
	list, broken := r.directory.all()
	slices.SortFunc(list, func(a, b *Endpoint) int { return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), strings.Compare(a.ID, b.ID)) })
	return list, broken
}
