// Command outage measures how long events wait while the servers of a NATS cluster are restarted or killed.
//
// It starts Postgres and three NATS server processes. A relay and two services, each with its own connection, handle
// a steady flow of events. Most events belong to an unordered subscription, and a fifth to an ordered one. Some fail
// once, and some run for several seconds, so that a redelivery of a running event shows.
//
// In a restart, an event's wait lasts from its commit to the start of its successful attempt. After a kill, it begins
// at the election of the last leader that it needs, and only the events that were committed by then count.
package main
