// Package recurring keeps the schedules of recurring events, in table recurring.
//
//	service or SQL ─(declare)─▶ recurring ─(relay: each occurrence)─▶ scheduled or topic_scheduled ─▶ the usual path
//
// The relay moves a schedule on and inserts its events in one transaction. An event's id derives from the outbox, the
// schedule's name and the time. So an occurrence that a failover has lost is made again as the same event.
//
// # Versions
//
// A row without a version was set in a transaction, by [Set] or the SQL function recur. No declaration changes it.
//
// Each process repeats its declaration every minute. A version that the row has never had replaces it when its process
// starts. A version that it has had before returns only once no process declares the present one. So a rolling deploy
// changes a schedule once, even if an old process restarts.
package recurring
