package clockskew

import "time"

const (
	// Retry is how much earlier than its recorded time a retry may arrive, since another process may have planned it.
	Retry = 100 * time.Millisecond
	// Processes is how far two processes may disagree about the mesh's clock, by which flows date their events.
	Processes = time.Second
	// Servers is the margin for comparing a time of Postgres or a writer with one of NATS. Events this close to a missed
	// period are sent again, and doctor warns of a larger difference.
	Servers = 2 * time.Second
	// Cluster is the allowed difference between the servers of a NATS cluster.
	Cluster = 5 * time.Second
	// Topics is the margin for the times that subscribers and outboxes exchange. A start of "now" reaches back this far.
	Topics = 5 * time.Second
	// FlowSubscription is how long before its oldest flow a runner subscribes. It covers the clocks of the flows'
	// database, of the publishers and of the process.
	FlowSubscription = 5 * time.Minute
)
