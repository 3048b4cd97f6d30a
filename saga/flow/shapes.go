package flow

import (
	"reflect"

	"jetmesh/internal/engine"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/jsonx/shape"
)

// shapes returns the payloads that the flow's steps read and write, and the shape of its data. They replace the reader
// that the subscription's raw handler would report.
func (h *handler[S, Tx]) shapes([]shape.Reader) (readers []shape.Reader, writers []shape.Writer) {
	var steps []shape.Step
	d := h.Definition
	for i, step := range d.Steps {
		steps = append(steps, outline(h.def.Steps[i]))
		r, w := step.shapes(flowstate.Consumer(d.Name))
		readers = append(readers, r...)
		writers = append(writers, w...)
	}
	if h.Late == nil {
		for i, r := range readers {
			readers[i] = r.WithoutLate()
		}
	}
	data := shape.Reader{Type: shape.FlowData, Consumer: flowstate.Consumer(d.Name), Shape: dataShape[S](), Steps: &steps, DataVersion: d.Version}
	if d.Upgrade != nil || d.Convert != nil {
		data.Unknown = shape.Upcast
	}
	return append(readers, data), writers
}

func outline(def flowstate.StepDefinition) shape.Step {
	s := shape.Step{Name: def.Name, Kind: def.Kind, Twins: def.Twins, Requests: def.Requests}
	for _, e := range def.Events {
		s.Awaits = append(s.Awaits, e.Type)
	}
	return s
}

func (SleepStep[S]) shapes(string) ([]shape.Reader, []shape.Writer) { return nil, nil }
func (noReturn[S]) shapes(string) ([]shape.Reader, []shape.Writer)  { return nil, nil }

// shapes includes the replaced steps, whose requests and undos open flows still send.
func (s AskStep[S, Q, R]) shapes(consumer string) (readers []shape.Reader, writers []shape.Writer) {
	for _, to := range []flowstate.Address{s.def.To, s.def.Undo.To} {
		if to.Type != "" {
			writers = append(writers, shape.Writer{Type: to.Type, Consumer: to.Consumer}.Of(reflect.TypeFor[Q]()))
		}
	}
	if s.def.Apply != nil {
		readers = append(readers, shape.Reader{Type: s.def.To.Type, Consumer: s.def.To.Consumer, Reply: true, Shape: shape.OfReader(reflect.TypeFor[R]())})
	}
	for _, old := range s.replaces {
		r, w := old.shapes(consumer)
		readers = append(readers, r...)
		writers = append(writers, w...)
	}
	return readers, writers
}

// shapes returns a reader for each awaited event. Without Apply and Check, only the runner's Late may decode it.
func (s AwaitStep[S, T]) shapes(consumer string) ([]shape.Reader, []shape.Writer) {
	r := shape.Reader{Type: s.topic.Type, Consumer: consumer, From: shape.FromNow}
	r.Ignores = s.event.Apply == nil && s.event.Refuses == nil
	r.Late = r.Ignores
	if s.topic.Codec == nil {
		r.Shape = shape.OfReader(reflect.TypeFor[T]())
	} else {
		w, _ := engine.TopicShape(s.topic)
		r.ContentType = w.ContentType
		r.Unknown = shape.Codec
	}
	if r.Ignores && r.Unknown != "" { // an unknown shape would change the verdict on a dropped type
		r.Unknown = ""
		r.Shape = shape.OfReader(reflect.TypeFor[None]())
	}
	readers := []shape.Reader{r}
	for _, other := range s.or {
		more, _ := other.shapes(consumer)
		readers = append(readers, more...)
	}
	return readers, nil
}

// shapes returns the readers of the participant's handler unchanged, and adds a writer for its reply.
func (r Request[Q, R]) shapes(readers []shape.Reader) ([]shape.Reader, []shape.Writer) {
	return readers, []shape.Writer{shape.Writer{Type: r.Type, Consumer: r.Consumer, Reply: true}.Of(reflect.TypeFor[R]())}
}
