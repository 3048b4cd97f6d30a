// Package gather forms the batches of handlers that take several events at once.
//
// Each event keeps its own delivery and goroutine, so order, limits, pauses, records and acks need not know of batches.
// The delivery only takes a [Seat] in a batch, where another delivery would wait for its database connection:
//
//	Join ─▶ the batch is full, or ─▶ it gets one of the ─▶ it gets its database ─▶ Await returns
//	        its wait is over         Calls slots           connection, if any
//
//	Call, or Release without it ─▶ once all seats have done so, the handler runs ─▶ each Call returns its event's result
//
// A batch takes further events until it has its connection, so batches grow when handlers fall behind.
//
// # Splitting
//
// If the handler fails a batch of several events, no event is to blame yet. Each seat then names a [Half], and its
// delivery joins that half without spending an attempt. Halves shrink, so the bad event ends up alone, where the
// handler's error is its own.
package gather
