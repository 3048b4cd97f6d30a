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
	"time"

	"jetmesh/mesh"
)

// BatchType is the event type of a request whose body is a JSON array of events.
const BatchType = "webhook.batch"

// BatchIDPrefix begins the id of such a request. The rest is a hash of its body.
const BatchIDPrefix = "batch_"

const (
	mostBatch  = 100
	batchBytes = 512 << 10              // of a body with more than one event
	batchWait  = 250 * time.Millisecond // for more events
)

// A batchItem is one event in the body of a batch.
type batchItem struct {
	ID            string          `json:"id"`
	Type          string          `json:"type"`
	AggregateType string          `json:"aggregateType"`
	AggregateID   string          `json:"aggregateId"`
	Time          time.Time       `json:"time,omitzero"`
	Data          json.RawMessage `json:"data,omitempty"`
	DataBase64    []byte          `json:"dataBase64,omitempty"` // of a payload that is not JSON
}

// A batcher gathers the events of concurrent handlers into one request, whose answer counts for each of them. A batch that may have
// been refused because of one event, or of its size, is sent again in halves.
type batcher struct {
	size       int
	maxRetries int
	observe    func(*Attempt) // is told of the requests that count for no event; may be nil

	mu   sync.Mutex
	open *batch
}

type batch struct {
	members []*batchMember
	bytes   int // of the body, without its closing bracket
	closed  chan struct{}
}

// A batchMember is an event whose handler waits for its result.
type batchMember struct {
	id     string
	number int    // of its attempt
	item   []byte // a batchItem

	done    chan struct{}
	attempt *Attempt
	err     error
}

// A sendFunc makes a request. Its error says that none was made.
type sendFunc func(*mesh.Event) (*Attempt, error)

// add returns when the event was sent. The handler that opened the batch sends all of it.
func (b *batcher) add(ctx context.Context, e *mesh.Event, number int, send sendFunc) (*Attempt, error) {
	item := batchItem{ID: e.ID, Type: e.Type, AggregateType: e.AggregateType, AggregateID: e.AggregateID, Time: e.Time, DataBase64: e.Payload}
	if (e.ContentType == "" || strings.Contains(e.ContentType, "json")) && json.Valid(e.Payload) {
		item.Data, item.DataBase64 = e.Payload, nil
	}
	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false) // it could make the body six times as large
	if err := encoder.Encode(item); err != nil {
		return nil, mesh.Permanent(err)
	}
	m := &batchMember{id: e.ID, number: number, item: bytes.TrimSpace(data.Bytes()), done: make(chan struct{})}
	if mine, first := b.join(m); first {
		b.send(b.gather(ctx, mine), nil, send)
	}
	<-m.done
	if m.err != nil {
		return nil, m.err
	}
	a := *m.attempt
	a.EventID, a.Type, a.Number = e.ID, e.Type, number
	return &a, nil
}

func (b *batcher) join(m *batchMember) (mine *batch, first bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	size := 1 + len(m.item) // with the bracket or comma before it
	if b.open != nil && b.open.bytes+size >= batchBytes {
		b.closeLocked(b.open)
	}
	if first = b.open == nil; first {
		b.open = &batch{closed: make(chan struct{})}
	}
	mine = b.open
	if mine.members, mine.bytes = append(mine.members, m), mine.bytes+size; len(mine.members) == b.size {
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

// gather waits for more events, and closes the batch.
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

// send gives every member its result. whole is the refused request of which the members are a half, or nil. Halves go one after the
// other, within the room that the batch had in the lane.
func (b *batcher) send(members []*batchMember, whole *Attempt, send sendFunc) {
	a, err := send(batchOf(members))
	switch {
	case err == nil && b.halves(a, members):
		b.noteHalved(*a, members)
		b.send(members[:len(members)/2], a, send)
		b.send(members[len(members)/2:], a, send)
		return
	case whole != nil && blamesEndpoint(whole.Err) && tripped(err):
		a, err = whole, nil // the endpoint fails everything: to postpone the events would never end their last attempt
	}
	for _, m := range members {
		m.attempt, m.err = a, err
		close(m.done)
	}
}

func batchOf(members []*batchMember) *mesh.Event {
	items := make([][]byte, len(members))
	for i, m := range members {
		items[i] = m.item
	}
	body := slices.Concat([]byte("["), bytes.Join(items, []byte(",")), []byte("]"))
	return &mesh.Event{ID: BatchIDPrefix + hashOf(body)[:32], Type: BatchType, Payload: body}
}

// halves reports whether the answer is about an event, or may be and would make a dead letter.
func (b *batcher) halves(a *Attempt, members []*batchMember) bool {
	if len(members) == 1 || !coded(a.Err, CodeStatus) {
		return false
	}
	if !blamesEndpoint(a.Err) {
		return true
	}
	if a.Status < 400 || a.Status > http.StatusInternalServerError || a.Status == http.StatusTooManyRequests {
		return false
	}
	_, permanent := errors.AsType[*mesh.PermanentError](a.Err)
	return permanent || slices.ContainsFunc(members, func(m *batchMember) bool { return m.number >= b.maxRetries })
}

func (b *batcher) noteHalved(a Attempt, members []*batchMember) {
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
