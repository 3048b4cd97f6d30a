package lineage

import (
	"context"
	"slices"
	"sync"
)

// A Batch holds the contexts of the events that one call of a handler gets.
type Batch struct {
	events []context.Context

	index   sync.Once
	byID    map[string]context.Context
	answers sync.Map // of AnyHas
}

type batchKey struct{}

// HandlingBatch returns the context for a handler of several events, given the context of each.
func HandlingBatch(ctx context.Context, events []context.Context) context.Context {
	b := &Batch{events: events}
	for _, event := range events {
		if c, ok := event.Value(causeKey{}).(*handlerContext); ok {
			c.batch.Store(b)
		}
	}
	return context.WithValue(ctx, batchKey{}, b)
}

// BatchOf returns nil unless ctx comes from [HandlingBatch].
func BatchOf(ctx context.Context) *Batch {
	b, _ := ctx.Value(batchKey{}).(*Batch)
	return b
}

// Sibling returns the context of another event in the batch of ctx's event, or nil if none has the id.
func Sibling(ctx context.Context, id string) context.Context {
	c, _ := ctx.Value(causeKey{}).(*handlerContext)
	if c == nil || c.cause.ID == id || c.batch.Load() == nil {
		return nil
	}
	return c.batch.Load().ContextOf(id)
}

// ContextOf returns the context of the event with this id, or nil.
func (b *Batch) ContextOf(id string) context.Context {
	b.index.Do(func() {
		b.byID = make(map[string]context.Context, len(b.events))
		for _, ctx := range b.events {
			b.byID[FromContext(ctx).ID] = ctx
		}
	})
	return b.byID[id]
}

// AnyHas reports whether the context of any event has the header.
func (b *Batch) AnyHas(header string) bool {
	has, known := b.answers.Load(header)
	if !known {
		has = slices.ContainsFunc(b.events, func(ctx context.Context) bool { return Header(ctx, header) != "" })
		b.answers.Store(header, has)
	}
	return has.(bool)
}
