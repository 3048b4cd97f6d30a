package flow

import (
	"reflect"

	"jetmesh/internal/engine/flowstate"
	"jetmesh/internal/jsonx/shape"
)

// shapes replaces the flow's raw handler with what its steps read and write.
func (d Definition[S]) shapes([]shape.Reader) (readers []shape.Reader, writers []shape.Writer) {
	for _, step := range d.Steps {
		r, w := step.shapes(flowstate.Consumer(d.Name))
		readers, writers = append(readers, r...), append(writers, w...)
	}
	return readers, writers
}

func (s AskStep[S, Q, R]) shapes(string) (readers []shape.Reader, writers []shape.Writer) {
	for _, to := range []flowstate.Address{s.def.To, s.def.Undo.To} {
		if to.Type != "" {
			writers = append(writers, shape.Writer{Type: to.Type, Consumer: to.Consumer, Shape: shape.OfWriter(reflect.TypeFor[Q]())})
		}
	}
	if s.def.Apply != nil {
		readers = append(readers, shape.Reader{Type: s.def.To.Type, Consumer: s.def.To.Consumer, Reply: true, Shape: shape.OfReader(reflect.TypeFor[R]())})
	}
	return readers, writers
}

// shapes reports no fields for a step without Apply, which never decodes its event.
func (s AwaitStep[S, T]) shapes(consumer string) ([]shape.Reader, []shape.Writer) {
	r := shape.Reader{Type: s.topic.Type, Consumer: consumer}
	switch {
	case s.def.Apply == nil:
		r.Shape = shape.OfReader(reflect.TypeFor[None]())
	case s.topic.Codec != nil:
		r.Unknown = shape.Codec
	default:
		r.Shape = shape.OfReader(reflect.TypeFor[T]())
	}
	return []shape.Reader{r}, nil
}

// shapes adds the reply to what the participant's handler reads.
func (r Request[Q, R]) shapes(readers []shape.Reader) ([]shape.Reader, []shape.Writer) {
	return readers, []shape.Writer{{Type: r.Type, Consumer: r.Consumer, Reply: true, Shape: shape.OfWriter(reflect.TypeFor[R]())}}
}
