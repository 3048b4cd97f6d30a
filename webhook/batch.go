package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"jetmesh/internal/engine/action"
	"jetmesh/mesh"
)

// BatchType is the event type of a request whose body is a JSON array of events.
const BatchType = "webhook.batch"

// BatchIDPrefix starts the id of a batch request. The rest of the id is a hash of the body.
const BatchIDPrefix = "batch_"

const (
	maxBatchSize  = 100
	maxBatchBytes = 512 << 10              // body size limit; a single larger event is sent alone
	batchWait     = 250 * time.Millisecond // how long a batch waits for more events
)

// A batchItem is one event in the body of a batch.
type batchItem struct {
	ID            string          `json:"id"`
	Type          string          `json:"type"`
	AggregateType string          `json:"aggregateType"`
	AggregateID   string          `json:"aggregateId"`
	Time          time.Time       `json:"time,omitzero"`
	Data          json.RawMessage `json:"data,omitempty"`
	DataBase64    []byte          `json:"dataBase64,omitempty"` // replaces Data if the payload is not JSON

	IdempotencyKey string `json:"idempotencyKey,omitempty"`
}

// A batcher combines the events of concurrent handlers into one request, and gives each event the request's result. If
// a batch may have been rejected because of one event or because of its size, the batcher resends it in two halves.
type batcher struct {
	size        int
	maxAttempts int
	observe     func(*Attempt) // called for batches that were split; may be nil

	mu   sync.Mutex
	open *batch
}

type batch struct {
	members []*batchMember
	bytes   int // body size so far, without the closing bracket
	closed  chan struct{}
}

// A batchMember is an event whose handler waits for its result.
type batchMember struct {
	id      string
	number  int    // the event's attempt number
	item    []byte // the encoded batchItem
	maySend func() bool

	done    chan struct{}
	attempt *Attempt
	err     error
}

// A sendFunc sends one request. It returns an error only if no request was made.
type sendFunc func(e *mesh.Event, maySend func() bool) (*Attempt, error)

// add puts an event into the open batch and waits for its result. The caller that opened the batch sends it.
func (b *batcher) add(ctx context.Context, e *mesh.Event, number int, maySend func() bool, send sendFunc) (*Attempt, error) {
	item := batchItem{ID: e.ID, Type: e.Type, AggregateType: e.AggregateType, AggregateID: e.AggregateID, Time: e.Time, DataBase64: e.Payload}
	item.IdempotencyKey = action.WebhookKey(e)
	if (e.ContentType == "" || strings.Contains(e.ContentType, "json")) && json.Valid(e.Payload) {
		item.Data = e.Payload
		item.DataBase64 = nil
	}
	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false) // escaping could make the body six times as large
	if err := encoder.Encode(item); err != nil {
		return nil, mesh.Permanent(err)
	}
	m := &batchMember{id: e.ID, number: number, item: bytes.TrimSpace(data.Bytes()), maySend: maySend, done: make(chan struct{})}
	if mine, first := b.join(m); first {
		b.send(b.gather(ctx, mine), nil, send)
	}
	<-m.done
	if m.err != nil {
		return nil, m.err
	}
	a := *m.attempt
	a.EventID = e.ID
	a.Type = e.Type
	a.Number = number
	return &a, nil
}

func (b *batcher) join(m *batchMember) (mine *batch, first bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	size := 1 + len(m.item) // the item's size, with the bracket or comma before it
	if b.open != nil && b.open.bytes+size >= maxBatchBytes {
		b.closeLocked(b.open)
	}
	first = b.open == nil
	if first {
		b.open = &batch{closed: make(chan struct{})}
	}
	mine = b.open
	mine.members = append(mine.members, m)
	mine.bytes += size
	if len(mine.members) == b.size {
		b.closeLocked(mine)
	}
	return mine, first
}

func (b *batcher) closeLocked(which *batch) {
	if b.open == which {
		close(which.closed)
		b.open = nil
	}
}

// gather waits until the batch is full or batchWait has passed, then closes it and returns its members.
func (b *batcher) gather(ctx context.Context, mine *batch) []*batchMember {
	select {
	case <-mine.closed:
	case <-time.After(batchWait):
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closeLocked(mine)
	return mine.members
}

// send sends the members as one request and gives each its result. If they are half of a rejected batch, whole is that
// batch's attempt; otherwise it is nil. The halves are sent one after the other, so that splitting does not raise the
// endpoint's concurrency.
func (b *batcher) send(members []*batchMember, whole *Attempt, send sendFunc) {
	a, err := send(batchOf(members), func() bool { return maySendAll(members) })
	switch {
	case err == nil && b.shouldSplit(a, members):
		b.observeSplit(*a, members)
		b.send(members[:len(members)/2], a, send)
		b.send(members[len(members)/2:], a, send)
		return
	case whole != nil && blamesEndpoint(whole.Err) && isBreakerOpen(err):
		// The breaker is open, so the endpoint fails everything. Use the failure of the whole batch: postponed events
		// would never finish their last attempt.
		a = whole
		err = nil
	}
	for _, m := range members {
		m.attempt = a
		m.err = err
		close(m.done)
	}
}

// maySendAll asks for all members at once, because each may need a request to NATS.
func maySendAll(members []*batchMember) bool {
	var withdrawn atomic.Bool
	var asking sync.WaitGroup
	for _, m := range members {
		asking.Go(func() {
			if !m.maySend() {
				withdrawn.Store(true)
			}
		})
	}
	asking.Wait()
	return !withdrawn.Load()
}

func batchOf(members []*batchMember) *mesh.Event {
	items := make([][]byte, len(members))
	for i, m := range members {
		items[i] = m.item
	}
	body := slices.Concat([]byte("["), bytes.Join(items, []byte(",")), []byte("]"))
	return &mesh.Event{ID: BatchIDPrefix + hashOf(body)[:32], Type: BatchType, Payload: body}
}

// shouldSplit reports whether to resend a rejected batch in halves: the status points at one event, or it might and the
// failure would create a dead letter.
func (b *batcher) shouldSplit(a *Attempt, members []*batchMember) bool {
	if len(members) == 1 || !hasCode(a.Err, CodeStatus) {
		return false
	}
	if !blamesEndpoint(a.Err) {
		return true
	}
	if a.Status < 400 || a.Status > http.StatusInternalServerError || a.Status == http.StatusTooManyRequests {
		return false
	}
	_, permanent := errors.AsType[*mesh.PermanentError](a.Err)
	return permanent || slices.ContainsFunc(members, func(m *batchMember) bool { return m.number >= b.maxAttempts })
}

func (b *batcher) observeSplit(a Attempt, members []*batchMember) {
	if b.observe == nil {
		return
	}
	ids := make([]string, len(members))
	for i, m := range members {
		ids[i] = m.id
	}
	a.halved = &ids
	b.observe(&a)
}
