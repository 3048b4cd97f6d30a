package bounds

import (
	"slices"
	"strings"

	"jetmesh/internal/message/lineage"
	"jetmesh/internal/tenant"
)

// MaxHeaderKey is the longest name of an event's header.
const MaxHeaderKey = 128

// ValidHeaderKey reports whether s has the form of a header's name.
func ValidHeaderKey(s string) bool {
	return len(s) >= 1 && len(s) <= MaxHeaderKey &&
		Only(s, func(c byte) bool { return Alphanumeric(c) || c == '_' || c == '-' || c == '.' })
}

// IsReservedHeader reports whether a name in lower case belongs to the message, so that no event may have it.
func IsReservedHeader(lower string) bool {
	switch lower {
	case "traceparent", "tracestate", "content-type":
		return true
	}
	return strings.HasPrefix(lower, "ce-") || strings.HasPrefix(lower, "nats-") || strings.HasPrefix(lower, "mesh-")
}

// IsHeaderName reports whether an event may have a header of this name.
func IsHeaderName(name string) bool {
	return ValidHeaderKey(name) && !IsReservedHeader(strings.ToLower(name))
}

// ownPrefixes begin the headers that steer the mesh, flows and webhooks. On another event they would do harm.
var ownPrefixes = []string{"jetmesh-", "flow-", "webhook.", "webhook-"}

// BadContextHeader says why a header cannot travel from a context to its events, or returns "".
func BadContextHeader(name string) string {
	lower := strings.ToLower(name)
	switch {
	case slices.ContainsFunc(ownPrefixes, func(prefix string) bool { return strings.HasPrefix(lower, prefix) }):
		return "which belongs to the mesh, to flows or to webhooks: remove it"
	case !IsHeaderName(name):
		return "which is a header of the mesh, or not 1 to 128 letters, digits, '-', '_' and '.': remove it"
	case name != lower && (lower == lineage.Baggage || lower == tenant.Header):
		return "which has its meaning only in lower case: write " + lower
	}
	return ""
}
