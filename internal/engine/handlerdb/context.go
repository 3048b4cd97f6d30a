package handlerdb

import (
	"context"
	"time"
)

type committedEarlyKey struct{}

// AfterEarlyCommit marks the context of an event whose last attempt failed with invoke.CodeCommittedEarly.
func AfterEarlyCommit(ctx context.Context) context.Context {
	return context.WithValue(ctx, committedEarlyKey{}, true)
}

// FollowsEarlyCommit reports whether ctx comes from [AfterEarlyCommit].
func FollowsEarlyCommit(ctx context.Context) bool { return ctx.Value(committedEarlyKey{}) != nil }

type despiteNoteKey struct{}

// DespiteNote marks the context of an event that an operator wants to run although its key has a note.
func DespiteNote(ctx context.Context) context.Context {
	return context.WithValue(ctx, despiteNoteKey{}, true)
}

// RunsDespiteNote reports whether ctx comes from [DespiteNote].
func RunsDespiteNote(ctx context.Context) bool { return ctx.Value(despiteNoteKey{}) != nil }

type ownTransactionKey struct{}

// OwnTransaction marks the context of a transaction that is meant to commit apart from a handler's.
func OwnTransaction(ctx context.Context) context.Context {
	return context.WithValue(ctx, ownTransactionKey{}, true)
}

// WantsOwnTransaction reports whether ctx comes from [OwnTransaction].
func WantsOwnTransaction(ctx context.Context) bool { return ctx.Value(ownTransactionKey{}) != nil }

// A Fence is what an inbox needs to keep a transactional handler and its OnExhausted apart.
type Fence struct {
	Generation int       // of the message
	ReplayedIn int       // the generation of an operator's latest replay; 0 if there was none
	ReplayedAt time.Time // by this process's clock
}

type fenceKey struct{}

// WithFence marks the context of an event whose handler has a transactional OnExhausted.
func WithFence(ctx context.Context, f *Fence) context.Context {
	return context.WithValue(ctx, fenceKey{}, f)
}

// FenceOf returns the fence of ctx, or nil.
func FenceOf(ctx context.Context) *Fence {
	f, _ := ctx.Value(fenceKey{}).(*Fence)
	return f
}
