package mesh

import (
	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh/event"
)

// database is that of the event's handler, or nil if the handler was not made with outbox.Once.
func (s *plan) database(e *event.Event) sibling.Database {
	if s.databases == nil {
		return nil
	}
	r := route{e.Consumer, e.Type}
	if _, own := s.routes[r]; !own {
		r.eventType = event.AnyType
	}
	return s.databases[r]
}

// inbox tells the relay where it can verify the delivery's success.
func (d *delivery) inbox() string {
	if db := d.r.sub.database(&d.event); db != nil {
		return db.Inbox()
	}
	return ""
}
