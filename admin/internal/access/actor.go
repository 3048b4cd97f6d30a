package access

import "context"

// An Actor is the caller of an operation: a token, or an anonymous user in dev.
type Actor struct {
	Name    string // the token's name, or the user that a trusted proxy names; "anonymous" in dev
	TokenID string // empty if authentication is off

	Token      *Token // nil if the actor may do everything
	Secret     string // the token's full text, as the caller sent it
	Permission string // the permission that the current operation requires
}

// May reports whether the actor has a permission.
func (a Actor) May(permission string) bool { return a.Token == nil || a.Token.May(permission) }

type actorKey struct{}

// WithActor returns a context that carries the caller of an operation.
func WithActor(ctx context.Context, a Actor) context.Context {
	return context.WithValue(ctx, actorKey{}, a)
}

// ActorOf returns the caller of the current operation.
func ActorOf(ctx context.Context) Actor {
	a, _ := ctx.Value(actorKey{}).(Actor)
	return a
}
