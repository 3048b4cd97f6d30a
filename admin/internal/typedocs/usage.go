package typedocs

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/contracts"
	"jetmesh/admin/internal/handler"
	"jetmesh/internal/jsonx/shape"
)

// A usage says how one event type is written and read. Replies to a flow's requests are not part of it.
type usage struct {
	written []shape.Shape
	readers []reader
	unknown []client.UnknownReader
}

type reader struct {
	subscription, consumer string
	shape                  shape.Shape
	converts               bool // with Upcast, so that its shape is not that of the payloads
}

// usages are by event type.
type usages map[string]usage

func readUsages(ctx context.Context, d *handler.Deps) (usages, error) {
	all, err := contracts.Read(ctx, d)
	if err != nil {
		return nil, err
	}
	shapes := map[string]shape.Shape{}
	for hash, data := range all.Shapes {
		var s shape.Shape
		if err := json.Unmarshal(data, &s); err != nil {
			return nil, fmt.Errorf("typedocs: decode shape %s: %w", hash, err)
		}
		shapes[hash] = s
	}
	types := usages{}
	for _, t := range all.Types {
		var u usage
		for _, w := range t.Writers {
			if !w.Reply && !shapes[w.Shape].IsZero() {
				u.written = append(u.written, shapes[w.Shape])
			}
		}
		for _, r := range t.Readers {
			if !r.Reply {
				u.addReader(reader{subscription: r.Subscription, consumer: r.Consumer, shape: shapes[r.Shape]}, r.CannotTell)
			}
		}
		types[t.EventType] = u
	}
	return types, nil
}

func (t *usage) addReader(r reader, cannotTell string) {
	r.converts = cannotTell == shape.Upcast
	if !r.shape.IsZero() {
		t.readers = append(t.readers, r)
	}
	if cannotTell == "" && len(r.shape.Fields()) == 0 && !bytes.Equal(r.shape.JSON(), []byte(`{"type":"object"}`)) {
		cannotTell = "does not decode into a struct"
	}
	if cannotTell != "" {
		t.unknown = append(t.unknown, client.UnknownReader{Subscription: r.subscription, Reason: cannotTell})
	}
}

func (all usages) of(eventType string) *usage { return new(all[eventType]) }
