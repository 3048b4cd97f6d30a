package mesh

import (
	"reflect"
	"slices"

	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/jsonx/shape"
)

// shapes derives what the handlers of s read, and what a flow or its participant writes.
func (s Subscription) shapes() (readers []shape.Reader, writers []shape.Writer) {
	for route := range s.routes {
		r := shape.Reader{Type: route.EventType, Consumer: route.Consumer, From: s.startOf(route)}
		switch {
		case s.reads == nil:
			r.Unknown = shape.Raw
		case s.codec != nil:
			r.Unknown = shape.Codec
			if s.Payloads.Upcast == nil {
				r.ContentType = s.codec.contentType
			}
		default:
			r.Shape = shape.OfReader(s.reads)
			r.RefuseUnknown = s.Payloads.RefuseUnknown
			if s.Payloads.Upcast != nil {
				r.Unknown = shape.Upcast
			}
		}
		readers = append(readers, r)
	}
	if s.addShapes != nil {
		readers, writers = s.addShapes(readers)
	}
	for i := range readers {
		readers[i].Subscription = s.Name
		readers[i].Tap = s.tap != ""
	}
	return readers, writers
}

func (s Subscription) startOf(route consume.Route) string {
	from, subscribes := s.topics[route]
	if s.tap != "" {
		from = consume.From{Now: s.Start.New, Time: s.Start.Since}
	}
	switch {
	case !subscribes && s.tap == "":
		return shape.FromWritten
	case from.Now:
		return shape.FromNow
	case from.Time.IsZero():
		return shape.FromOldest
	}
	return shape.FromTime
}

// shape derives what the topic writes.
func (t Topic[T]) shape() shape.Writer {
	w := shape.Writer{Type: t.Type, AggregateType: t.AggregateType}
	if t.Codec != nil {
		w.ContentType = t.Codec.contentType
		w.Unknown = shape.Codec
	} else {
		w = w.Of(reflect.TypeFor[T]())
	}
	return w
}

// addShapes gives each merged subscription the shapes of its parts.
func addShapes(subs []*consume.Subscription, parts []Subscription) {
	reads, writes := map[string][]shape.Reader{}, map[string][]shape.Writer{}
	for _, part := range parts {
		r, w := part.shapes()
		r = slices.DeleteFunc(r, func(r shape.Reader) bool { return r.Type == shape.FlowData }) // it is no event
		reads[part.Name] = append(reads[part.Name], r...)
		writes[part.Name] = append(writes[part.Name], w...)
	}
	for _, s := range subs {
		s.Build = readers.NewBuild(reads[s.Name], writes[s.Name])
	}
}
