package cloudevent

// ZoneHeader is the key among an event's own headers that names the time zone of the schedule that made it.
const ZoneHeader = "jetmesh-zone"
