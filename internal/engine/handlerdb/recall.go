package handlerdb

import "context"

// A Repeat describes the earlier event whose note has the key of another.
type Repeat struct {
	EventID string
	Digest  *int64 // an action.Digest; nil in a note without checksums
}

// A Recall checks again what allowed an attempt, once the attempt has waited for its inbox note. It also hears how the
// attempt goes on.
type Recall interface {
	// AwaitRate waits until the subscription's rate allows the handler to start.
	AwaitRate(context.Context)
	// BeforeNote records that the attempt may wait for its note.
	BeforeNote()
	// AfterNote records that the wait for the note is over. It then waits while the handler hangs on the same event in this
	// process.
	AfterNote(context.Context) error
	// IsWithdrawn reports whether an operator has withdrawn the event, by a decision or a pause.
	IsWithdrawn(context.Context) bool
	// NoteCommitting records that the handler has succeeded, so that a slow commit is not taken for its hang.
	NoteCommitting()
	// NoteEffect records that the handler has committed, with a note under this key. found says that an earlier run has.
	NoteEffect(key string, found bool)
	// NoteRepeat records that the handler was not called, because the event's key has another event's note.
	NoteRepeat(Repeat)
	// SetApart gives the event's context a suffix, if the earlier event, which has had its key for another tenant or
	// aggregate, is of the same outbox.
	SetApart(context.Context, Repeat) (bool, error)
	// ComparesMark reports whether the attempt must call AwaitsRepair.
	ComparesMark() bool
	// AwaitsRepair reports whether the handler must not run, because its database may have gone back in time, or may not be
	// the one that the subscription is bound to.
	AwaitsRepair(context.Context, Session) bool
	// CheckFence returns an error if the event may clash with the earlier one, whose fence has stopped it.
	CheckFence(context.Context, Repeat) error
}

// RecallOf returns the [Recall] of ctx, or nil.
func RecallOf(ctx context.Context) Recall {
	r, _ := ctx.Value(recallKey{}).(Recall)
	return r
}

type recallKey struct{}

// WithRecall returns the context of an attempt that may wait for its inbox note.
func WithRecall(ctx context.Context, r Recall) context.Context {
	return context.WithValue(ctx, recallKey{}, r)
}

// AwaitRate asks the [Recall] of ctx, if it has one.
func AwaitRate(ctx context.Context) {
	if r, ok := ctx.Value(recallKey{}).(Recall); ok {
		r.AwaitRate(ctx)
	}
}

// BeforeNote tells the [Recall] of ctx, if it has one.
func BeforeNote(ctx context.Context) {
	if r := RecallOf(ctx); r != nil {
		r.BeforeNote()
	}
}

// AfterNote tells the [Recall] of an event's context, if it has one. It waits at most until ctx ends.
func AfterNote(ctx, ofEvent context.Context) error {
	if r := RecallOf(ofEvent); r != nil {
		return r.AfterNote(ctx)
	}
	return nil
}

// IsWithdrawn asks the [Recall] of ctx, if it has one.
func IsWithdrawn(ctx context.Context) bool {
	r, ok := ctx.Value(recallKey{}).(Recall)
	return ok && r.IsWithdrawn(ctx)
}

// NoteCommitting tells the [Recall] of ctx, if it has one.
func NoteCommitting(ctx context.Context) {
	if r, ok := ctx.Value(recallKey{}).(Recall); ok {
		r.NoteCommitting()
	}
}
