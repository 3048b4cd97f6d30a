package mesh

import "jetmesh/internal/engine/sibling"

// InDatabase is for package outbox: no program can name its arguments.
func (s Subscription) InDatabase(_ sibling.Key, db sibling.Database) Subscription {
	s.databases = map[route]sibling.Database{}
	for r := range s.routes {
		s.databases[r] = db
	}
	return s
}

// database is that of the event's handler, or nil if the handler was not made with outbox.Once.
func (s *Subscription) database(e *Event) sibling.Database {
	if s.databases == nil {
		return nil
	}
	r := route{e.Consumer, e.Type}
	if _, own := s.routes[r]; !own {
		r.eventType = AnyType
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
