package engine

import (
	"errors"
	"slices"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/consume"
	"jetmesh/mesh"
)

// A readModel says how a consumer's data is emptied for a rebuild.
type readModel struct {
	consumer string
	model    consume.ReadModel
}

// ReadModel returns a subscription without handlers, which is added to the one that owns the consumer.
func ReadModel(consumer string, model consume.ReadModel) mesh.Subscription {
	return with(mesh.Subscription{Name: consumer}, func(x *extra) { x.readModel = &readModel{consumer, model} })
}

// ReadModelOf returns the consumer of a subscription that [ReadModel] has made, or else "".
func ReadModelOf(s mesh.Subscription) string {
	if m := extraOf(s).readModel; m != nil {
		return m.consumer
	}
	return ""
}

// attach gives the read model to the subscription that owns its consumer, whatever that is called.
func (m *readModel) attach(subs []*consume.Subscription) error {
	i := slices.IndexFunc(subs, func(s *consume.Subscription) bool { return slices.Contains(s.Consumers(), m.consumer) })
	if i < 0 {
		return check.Errorf("consumer", "%.80s of OnReset has no handler: give its subscribers to the same mesh", m.consumer)
	}
	s := subs[i]
	if s.ReadModels[m.consumer] != nil {
		return check.Errorf("consumer", "%s has OnReset twice: empty all its tables in one function", m.consumer)
	}
	if s.ReadModels == nil {
		s.ReadModels = map[string]consume.ReadModel{}
	}
	s.ReadModels[m.consumer] = m.model
	var errs []error
	for r := range s.Routes {
		switch db := s.Databases[r]; {
		case r.Consumer != m.consumer:
		case db == nil:
			errs = append(errs, check.Errorf("handler", "for %s %s would repeat its effects in a rebuild: make it with outbox.Handle, "+
				"or give it a subscriber without OnReset", r.Consumer, r.EventType))
		default:
			m.model.Guard(db)
		}
	}
	return errors.Join(errs...)
}
