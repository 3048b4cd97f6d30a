package engine

import (
	"slices"

	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/readers"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
)

// Shapes derives what the handler of s reads, and what a flow or its participant writes.
func Shapes(s mesh.Subscription) (readers []shape.Reader, writers []shape.Writer) {
	b := s.Binding
	for _, route := range routesOf(s) {
		r := shape.Reader{Type: route.EventType, Consumer: route.Consumer, From: startOf(s, route)}
		switch {
		case b.Payload == nil:
			r.Unknown = shape.Raw
		case b.Codec != nil:
			r.Unknown = shape.Codec
			if s.Payloads.Upcast == nil {
				r.ContentType = b.Codec.ContentType()
			}
		default:
			r.Shape = shape.OfReader(b.Payload)
			r.RefuseUnknown = s.Payloads.RefuseUnknown
			if s.Payloads.Upcast != nil {
				r.Unknown = shape.Upcast
			}
		}
		readers = append(readers, r)
	}
	if change := extraOf(s).shapes; change != nil {
		readers, writers = change(readers)
	}
	for i := range readers {
		readers[i].Subscription = s.Name
		readers[i].Tap = s.Binding.Tap != ""
	}
	return readers, writers
}

func startOf(s mesh.Subscription, route consume.Route) string {
	from, subscribes := topicsOf(s)[route]
	if s.Binding.Tap != "" {
		from = consume.From{Now: s.Start.New, Time: s.Start.Since}
	}
	switch {
	case !subscribes && s.Binding.Tap == "":
		return shape.FromWritten
	case from.Now:
		return shape.FromNow
	case from.Time.IsZero():
		return shape.FromOldest
	}
	return shape.FromTime
}

// TopicShape derives what a [mesh.Topic] of any payload writes. ok is false for any other value.
func TopicShape(topic any) (w shape.Writer, ok bool) {
	if t, ok := topic.(interface{ Shape() shape.Writer }); ok {
		return t.Shape(), true
	}
	return shape.Writer{}, false
}

// addShapes gives each merged subscription the shapes of its parts.
func addShapes(subs []*consume.Subscription, parts []mesh.Subscription) {
	reads, writes := map[string][]shape.Reader{}, map[string][]shape.Writer{}
	for _, part := range parts {
		r, w := Shapes(part)
		r = slices.DeleteFunc(r, func(r shape.Reader) bool { return r.Type == shape.FlowData }) // it is no event
		reads[part.Name] = append(reads[part.Name], r...)
		writes[part.Name] = append(writes[part.Name], w...)
	}
	for _, s := range subs {
		s.Build = readers.NewBuild(reads[s.Name], writes[s.Name])
	}
}
