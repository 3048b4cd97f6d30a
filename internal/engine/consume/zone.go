package consume

import (
	"sync"
	"time"
	_ "time/tzdata" // a handler may run on a machine without time zones

	"jetmesh/internal/message/cloudevent"
	"jetmesh/mesh"
)

var zones sync.Map // of *time.Location, by name

// inItsZone returns the event with its Time in the zone of the schedule that made it, if there is one.
func inItsZone(e mesh.Event) mesh.Event {
	name := e.Headers[cloudevent.ZoneHeader]
	if name == "" {
		return e
	}
	zone, known := zones.Load(name)
	if !known {
		loaded, err := time.LoadLocation(name)
		if err != nil {
			return e
		}
		zone, _ = zones.LoadOrStore(name, loaded)
	}
	e.Time = e.Time.In(zone.(*time.Location))
	return e
}
