package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"jetmesh/mesh"
)

// BatchType is the event type of a request whose body is a JSON array of events.
const BatchType = "webhook.batch"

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

// A batcher gathers the events of concurrent handlers into one request, whose answer counts for each of them.
type batcher struct {
	size int

	mu   sync.Mutex
	open *batch
}

type batch struct {
	items        [][]byte
	bytes        int
	closed, sent chan struct{}
	attempt      *Attempt
	err          error
}

// add returns when the event's batch was sent. The handler that opened the batch sends it.
func (b *batcher) add(ctx context.Context, e *mesh.Event, number int, send func(*mesh.Event) (*Attempt, error)) (*Attempt, error) {
	item := batchItem{ID: e.ID, Type: e.Type, AggregateType: e.AggregateType, AggregateID: e.AggregateID, Time: e.Time, DataBase64: e.Payload}
	if (e.ContentType == "" || strings.Contains(e.ContentType, "json")) && json.Valid(e.Payload) {
		item.Data, item.DataBase64 = e.Payload, nil
	}
	data, err := json.Marshal(item)
	if err != nil {
		return nil, mesh.Permanent(err)
	}
	mine, first := b.join(data)
	if first {
		b.send(ctx, mine, send)
	}
	<-mine.sent
	if mine.err != nil {
		return nil, mine.err
	}
	a := *mine.attempt
	a.EventID, a.Type, a.Number = e.ID, e.Type, number
	return &a, nil
}

func (b *batcher) join(item []byte) (mine *batch, first bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open != nil && b.open.bytes+len(item) > batchBytes {
		b.closeLocked(b.open)
	}
	if first = b.open == nil; first {
		b.open = &batch{closed: make(chan struct{}), sent: make(chan struct{})}
	}
	mine = b.open
	if mine.items, mine.bytes = append(mine.items, item), mine.bytes+len(item); len(mine.items) == b.size {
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

func (b *batcher) send(ctx context.Context, mine *batch, send func(*mesh.Event) (*Attempt, error)) {
	defer close(mine.sent)
	select {
	case <-mine.closed:
	case <-time.After(batchWait):
	case <-ctx.Done():
	}
	b.mu.Lock()
	b.closeLocked(mine)
	b.mu.Unlock()
	body := slices.Concat([]byte("["), bytes.Join(mine.items, []byte(",")), []byte("]"))
	mine.attempt, mine.err = send(&mesh.Event{ID: "batch_" + hashOf(body)[:32], Type: BatchType, Payload: body})
}
