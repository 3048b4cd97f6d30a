package notify

import (
	"fmt"
	"regexp"
	"slices"
	"sync"

	"jetmesh/mesh"
)

// The built-in sources of notifications. These values are stored in rules.
const (
	SourceDispatchFailed        = "outbox.dispatch-failed"             // a handler failed, or none matched
	SourceCommandFailed         = "outbox.compensation-command.failed" // a compensation command failed
	SourceSagaDead              = "saga.dead"
	SourceEndpointDisabled      = "webhook.endpoint-disabled" // alerts also cover endpoints that fail but are still enabled
	SourceSubscriptionUnserved  = "subscription.unserved"     // alerts only: events wait, and no process consumes them
	SourceSubscriptionUnhealthy = "subscription.unhealthy"    // alerts only: a subscription is far behind, hung or stuck in another way
	SourceRelayStalled          = "relay.stalled"             // alerts only: events wait and are not sent
	SourceOutboxUnhealthy       = "outbox.unhealthy"          // alerts only: any other problem of the overview that needs a person
	SourceAll                   = "all"                       // in a rule: every source
	sourceTest                  = "test"
)

var sources = struct {
	sync.Mutex
	names []string
}{names: []string{SourceDispatchFailed, SourceCommandFailed, SourceSagaDead, SourceEndpointDisabled, SourceSubscriptionUnserved, SourceSubscriptionUnhealthy, SourceRelayStalled, SourceOutboxUnhealthy, SourceAll}}

var sourceName = regexp.MustCompile(`^[a-z0-9]+([.-][a-z0-9]+)*$`)

// AddSource registers a custom source that rules may name: words of a-z 0-9 joined by dots and dashes, at most 64
// bytes. Call it before creating a [Notifier]. Adding a known source is not an error.
func AddSource(name string) error {
	if len(name) > 64 || !sourceName.MatchString(name) {
		return &mesh.FieldError{Field: "source", Reason: fmt.Sprintf("must be words of a-z 0-9 joined by . or -, at most 64 bytes, not %.80q", name)}
	}
	sources.Lock()
	defer sources.Unlock()
	if !slices.Contains(sources.names, name) {
		sources.names = append(sources.names, name)
	}
	return nil
}

// Sources returns all sources that rules may name.
func Sources() []string {
	sources.Lock()
	defer sources.Unlock()
	return slices.Clone(sources.names)
}
