package access

import "context"

// An Actor is the caller of an operation: a token, a person, or an anonymous user in dev.
type Actor struct {
	Name    string // of the token, the person, or the user that a trusted proxy names; "anonymous" in dev
	TokenID string // empty if the caller has no token

	Token      *Token
	Person     *Person // an actor with neither Token nor Person may do everything
	Secret     string  // the token's full text, as the caller sent it
	Permission string  // the permission that the current operation requires

	Address      string   // the caller's IP address
	HiddenFields []string // fields that the admin server which asks for this actor hides, and this server does not
}

// May reports whether the actor has a permission.
func (a Actor) May(permission string) bool { return grants(a.Permissions(), permission) }

// Permissions returns the actor's permissions. "*" grants all.
func (a Actor) Permissions() []string {
	switch {
	case a.Token != nil:
		return a.Token.Permissions
	case a.Person != nil:
		return a.Person.Permissions
	}
	return []string{"*"}
}

// Tenant returns the actor's tenant, or nil if the actor is an operator.
func (a Actor) Tenant() *Tenant {
	switch {
	case a.Token != nil:
		return a.Token.Tenant
	case a.Person != nil:
		return a.Person.Tenant
	}
	return nil
}

// OwnerID identifies the actor as the owner of jobs, previews and idempotency keys.
func (a Actor) OwnerID() string {
	if a.Person != nil {
		return a.Person.ownerID()
	}
	return a.TokenID
}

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
