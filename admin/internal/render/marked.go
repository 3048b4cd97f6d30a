package render

import (
	"cmp"
	"slices"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// DecidedBy names whoever made the latest decision, even if that was a replay and a handler has run since. The functions
// here name an operator only while the status is the operator's doing.

// unnamedOperator stands for a caller of the Go API that gave no name.
const unnamedOperator = "an operator"

// EventMarkedBy returns who marked an event as handled or failed, or "". owners is its owner's failure record, or nil.
func EventMarkedBy(r *store.Row, owners *meshtype.Record) string {
	if owners == nil || owners.Generation != r.Generation || owners.Status != r.Status {
		return ""
	}
	ran := r.Attempt > 0 || slices.ContainsFunc(owners.Attempts, func(a mesh.Attempt) bool { return a.Generation == r.Generation })
	switch {
	case r.Status == outbox.StatusDispatched && !ran:
		return owners.DecidedBy
	case r.Status == outbox.StatusFailed && owners.Marked:
		return cmp.Or(owners.DecidedBy, unnamedOperator)
	}
	return ""
}

// CommandMarkedBy returns who marked a command as handled or failed, or took it over. Otherwise it returns "".
func CommandMarkedBy(c *command.Command) string {
	marked := false
	switch c.Status {
	case command.StatusSucceeded: // a trimmed command has lost its attempts
		marked = c.Digest == "" && !slices.ContainsFunc(c.Attempts, func(a mesh.Attempt) bool { return a.ErrorCode == "" })
	case command.StatusFailed:
		marked = c.Marked
	case command.StatusRunning:
		marked = c.LockedBy == c.DecidedBy
	}
	if !marked {
		return ""
	}
	return cmp.Or(c.DecidedBy, unnamedOperator)
}
