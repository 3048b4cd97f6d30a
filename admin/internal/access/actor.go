package access

import "context"

// An Caller is the caller of an operation: a token, or an anonymous user in dev.
type Caller struct {
	Name    string // of the token, or as a trusted proxy says; "anonymous" in dev
	TokenID string // "" in dev

	Token  *StoredToken // nil: may do everything
	Secret string       // the token's text
	Needs  string       // the permission that the operation takes
}

func (a Caller) May(permission string) bool { return a.Token == nil || a.Token.May(permission) }

type actorKey struct{}

func WithActor(ctx context.Context, a Caller) context.Context {
	return context.WithValue(ctx, actorKey{}, a)
}

// ActorOf returns the caller of the current operation.
func ActorOf(ctx context.Context) Caller {
	a, _ := ctx.Value(actorKey{}).(Caller)
	return a
}
