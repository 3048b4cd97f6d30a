// Package recurrer makes the events of recurring schedules when they are due. Package recurring stores the schedules,
// and computes their times.
//
// A relay has one [Recurrer], which needs only Postgres. During a session, the relay calls [Recurrer.MakeEvents].
// Otherwise [Recurrer.RunBetweenSessions] does, so that schedules go on while NATS is down.
package recurrer
