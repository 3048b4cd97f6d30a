// Package lineage records where an event comes from: the handler that wrote it, the headers of its context, and the trace
// of its transaction.
//
// A [Cause] travels in a handler's context. An event that is written with that context stores it as the member
// "jetmesh" of its W3C tracestate. Messages and spans leave the member out, so that no handler passes its event's cause
// on as its own. The message of an event with a key names the cause in a header instead.
package lineage
