// Package inbox gives a handler its effect in Postgres exactly once, with pgx, database/sql or an ORM.
//
// The handler's transaction first inserts a note of the event. If the note exists, the event was handled, and the
// handler does not run. So a COMMIT whose answer is lost needs no care beyond a retry.
//
//	acquire a transaction ─▶ insert the note ─▶ run the handler, if the note is new ─▶ COMMIT
//	(before the attempt)     (again after a serialization failure)
//
// If the note is of another event with the same key, the transaction reads it, so that the runner can tell a repeat from a
// clash; see package action.
//
// [DB] runs these steps on a [Transaction] of any driver. [BatchHandler] takes them for several events in one
// transaction.
//
// [OnExhausted] takes the same steps, and leaves a fence instead of its note. The protocol is in package consume.
//
// The insert limits how long its transaction may be idle, so that a vanished or hung handler loses its note soon after
// its Timeout.
//
// While Postgres is out of reach, acquiring waits. If a connection breaks before the handler runs, the event is handed
// back. Neither costs an attempt.
//
// Inserting a note also yields the inbox's name. Outcomes carry it, so that the relay can tell which successes a
// restored backup has lost.
package inbox
