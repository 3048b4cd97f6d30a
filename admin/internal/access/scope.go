package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/internal/problem"
	"jetmesh/internal/message/bounds"
)

// A scoped permission, such as outbox:event:skip@mail, covers one subscriber. The scope is part of the name, so
// [Actor.May] is false for it, and code that knows no scopes withholds everything.

// ViewJobs is the permission to view jobs that others have started.
const ViewJobs = "outbox:job:view"

// maxScope is the most subscribers that a filter of events takes.
const maxScope = 100

// scopable has the permissions that may name a subscriber.
var scopable = []string{
	"outbox:dead-letter:discard", "outbox:dead-letter:replay", ViewDeadLetters,
	"outbox:event:replay", "outbox:event:skip", "outbox:event:update", ViewEvents,
	"outbox:job:update", ViewJobs, "outbox:subscription:update", ViewSubscriptions,
}

// expandScoped returns the scoped permissions for which a set or a permission stands.
func expandScoped(name, subscriber string) (permissions []string) {
	for _, permission := range scopable {
		if permission == name || slices.Contains(sets[name], permission) {
			permissions = append(permissions, permission+"@"+subscriber)
		}
	}
	return permissions
}

func checkScoped(name, subscriber string) error {
	given := name + "@" + subscriber
	switch {
	case len(expandScoped(name, subscriber)) == 0:
		return fmt.Errorf("%.80q cannot be limited to a subscriber: before the @, put viewer, operator or one of %s", given, strings.Join(scopable, ", "))
	case CarriesCommands(subscriber):
		return fmt.Errorf("%.80q would reach the compensation commands of all teams: grant the permissions for commands instead, such as %s", given, ViewCommands)
	case !canBeScope(subscriber):
		return fmt.Errorf("%.80q needs the exact name of one subscriber after the @, as in operator@mail: repeat it for each subscriber", given)
	}
	return nil
}

func canBeScope(subscriber string) bool {
	return bounds.ValidName(subscriber, bounds.MaxConsumer) && !CarriesCommands(subscriber)
}

// A Scope has the subscribers to which a permission is limited. A nil Scope sets no limit.
type Scope []string

// ScopeOf returns nil if the actor has the permission for all subscribers, or for none.
func (a Actor) ScopeOf(permission string) (scope Scope) {
	if a.May(permission) {
		return nil
	}
	for _, granted := range a.Permissions() {
		if name, subscriber, _ := strings.Cut(granted, "@"); name == permission && canBeScope(subscriber) {
			scope = append(scope, subscriber)
		}
	}
	return scope
}

// ScopeOf returns the subscribers to which the current operation is limited.
func ScopeOf(ctx context.Context) Scope {
	actor := ActorOf(ctx)
	return actor.ScopeOf(actor.Permission)
}

// MayFor reports whether the actor has a permission for each of the subscribers. Without any, it is [Actor.May].
func (a Actor) MayFor(permission string, subscribers ...string) bool {
	scope := a.ScopeOf(permission)
	return a.May(permission) || scope != nil && scope.Covers(subscribers...)
}

// Covers reports whether the subscribers are all in the scope. What has no subscriber is in no team's scope.
func (s Scope) Covers(subscribers ...string) bool {
	return s == nil || len(subscribers) > 0 && !slices.ContainsFunc(subscribers, func(name string) bool { return !slices.Contains(s, name) })
}

// lacking names the permission for the first subscriber outside the scope, or the unscoped one if no scope would do.
func (s Scope) lacking(permission string, subscribers ...string) string {
	for _, name := range subscribers {
		if s != nil && !s.Covers(name) && canBeScope(name) {
			return permission + "@" + name
		}
	}
	return permission
}

// CheckScope returns an error unless the current operation may reach all the subscribers.
func CheckScope(ctx context.Context, subscribers ...string) error {
	if scope := ScopeOf(ctx); !scope.Covers(subscribers...) {
		return scope.Refuse(scope.lacking(ActorOf(ctx).Permission, subscribers...))
	}
	return nil
}

// OutOfScope returns the error for a record that no scope reaches, such as a webhook endpoint's dead letter.
func OutOfScope(ctx context.Context) error { return ScopeOf(ctx).Refuse(ActorOf(ctx).Permission) }

// Refuse is [Denied] for a caller who has the permission only in the scope.
func (s Scope) Refuse(permission string) *problem.Problem {
	p := Denied(permission)
	if strings.Contains(permission, "@") {
		p.Detail += ", and has it only for " + strings.Join(s, ", ")
	} else {
		p.Detail = fmt.Sprintf("the token has the permission %s only for %s, and this request needs it for all subscribers", permission, strings.Join(s, ", "))
	}
	p.Subscribers = s
	return p
}

// Narrow limits a filter on subscribers to the scope of the current operation. It refuses a filter that names another
// subscriber, because an empty list would say that all is well there.
func Narrow(ctx context.Context, subscribers ...string) ([]string, error) {
	scope := ScopeOf(ctx)
	switch {
	case scope == nil:
		return subscribers, nil
	case len(subscribers) == 0:
		return scope, nil
	}
	return subscribers, CheckScope(ctx, subscribers...)
}

// Among is [Narrow] for a filter that has one subscriber or "". It returns nil if the operation has no scope.
func Among(ctx context.Context, subscriber string) (*[]string, error) {
	scope := []string(ScopeOf(ctx))
	switch {
	case scope == nil:
		return nil, nil
	case subscriber == "":
		return &scope, nil
	}
	return &scope, CheckScope(ctx, subscriber)
}
