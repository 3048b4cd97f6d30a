package consume

import (
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/obs/advice"
	"jetmesh/mesh/event"
)

// maxWatchedTypes limits the size of order.sources, in case an application puts ids into its aggregate types.
const maxWatchedTypes = 1000

// watchSourcesLocked warns once about each aggregate type whose published events come from several outboxes.
func (o *order) watchSourcesLocked(e *event.Event) {
	first, known := o.sources[e.AggregateType]
	switch {
	case first == e.Source, known && first == "", e.Headers[subscribers.IDHeader] == "":
	case known:
		o.sources[e.AggregateType] = ""
		advice.SeveralOutboxes.Warn(&o.r.log).Str("aggregate_type", e.AggregateType).Strs("sources", []string{first, e.Source}).
			Msg("an ordered subscriber gets one aggregate type from several outboxes, which have no common order")
	case len(o.sources) < maxWatchedTypes:
		o.sources[e.AggregateType] = e.Source
	}
}
