package admin

import "context"

// An caller is the caller of an operation: a token, or an anonymous user in dev.
type caller struct {
	Name    string // of the token, or as a trusted proxy says; "anonymous" in dev
	TokenID string // "" in dev

	token  *storedToken // nil: may do everything
	secret string       // the token's text
	needs  string       // the permission that the operation takes
}

func (a caller) may(permission string) bool { return a.token == nil || a.token.May(permission) }

type actorKey struct{}

func withActor(ctx context.Context, a caller) context.Context {
	return context.WithValue(ctx, actorKey{}, a)
}

// actorOf returns the caller of the current operation.
func actorOf(ctx context.Context) caller {
	a, _ := ctx.Value(actorKey{}).(caller)
	return a
}
