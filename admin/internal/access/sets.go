package access

import (
	"fmt"
	"slices"
	"strings"
)

// The sets name each permission, so that a new one reaches nobody by accident.
var (
	viewer = []string{
		ViewEvents, ViewCommands, ViewDeadLetters, ViewSagas, ViewEndpoints, ViewRules,
		ViewJobs, "outbox:relay:view", "outbox:subscription:view",
	}
	// An operator repairs failures, but cannot create events or send data to new receivers.
	operator = slices.Concat(viewer, []string{
		ViewAudit, ViewDoctor, "outbox:job:update", "outbox:relay:retire", "outbox:subscription:update",
		"outbox:event:replay", "outbox:event:skip", "outbox:event:update",
		"outbox:compensation-command:replay", "outbox:compensation-command:skip", "outbox:compensation-command:update",
		"outbox:dead-letter:replay", "outbox:dead-letter:discard", "outbox:saga:replay", "outbox:saga:skip", "outbox:saga:undo",
	})
	sets = map[string][]string{"viewer": viewer, "operator": operator, "admin": {"*"}}
)

// Expand replaces the sets viewer, operator and admin with their permissions. The result is sorted, without repeats.
// A set with a scope, such as operator@mail, gives only the permissions that a scope can limit.
func Expand(names []string) []string {
	var permissions []string
	for _, name := range names {
		if unscoped, subscriber, scoped := strings.Cut(name, "@"); scoped {
			permissions = append(permissions, expandScoped(unscoped, subscriber)...)
		} else if set, ok := sets[name]; ok {
			permissions = append(permissions, set...)
		} else {
			permissions = append(permissions, name)
		}
	}
	slices.Sort(permissions)
	return slices.Compact(permissions)
}

// CheckNames returns an error if a name is neither a set, nor "*", nor one of the known permissions, nor a valid scoped one.
func CheckNames(names, known []string) error {
	subscribers := map[string]bool{}
	for _, name := range names {
		if unscoped, subscriber, scoped := strings.Cut(name, "@"); scoped {
			if err := checkScoped(unscoped, subscriber); err != nil {
				return err
			}
			subscribers[subscriber] = true
			if len(subscribers) > maxScope {
				return fmt.Errorf("at most %d subscribers may follow an @: grant the permission without one, or make several tokens", maxScope)
			}
		} else if name != "*" && sets[name] == nil && !slices.Contains(known, name) {
			return fmt.Errorf("%.80q is not a permission: choose from the sets viewer, operator and admin, from %s, and *",
				name, strings.Join(known, ", "))
		}
	}
	return nil
}

// ViewDoctor is the permission to see doctor's findings and the errors of processes, which name hosts and users.
const ViewDoctor = "outbox:doctor:view"
