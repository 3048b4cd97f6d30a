// Package lastingid makes ids for flows and sagas that outlast a restore.
//
// Such an id begins the keys of its steps. A handler that runs again after a restore must send the same keys, or the
// participants do the steps twice. So a handler derives the id from its cause.
//
// A later flow or saga from the same cause must get other keys, as when an operator replays the cause after the first
// one's purge. So an id is derived only for a limited time.
package lastingid
