// Command order measures what it costs to handle each aggregate's events in order.
//
//	make order                           # all cases
//	make order FLAGS='-only hot,single'
//
// Each run gets a new outbox and NATS server. An event has 300 bytes, and is written to one subscriber. A run fails if
// an ordered subscriber gets an event early, late or twice. Every mesh runs in this program, with a connection of its own.
//
//	hot        One aggregate has a backlog. Its rate runs from the first handler until the last. The plain handler is
//	           empty, and the transactional one inserts a row. The aggregate is alone, or the subscriber also gets 400
//	           events a second of other aggregates.
//	single     Each event of a backlog has an aggregate of its own. The CPU time is that of Postgres, NATS and this program,
//	           from the relay's start until the last row is settled. The same backlog also goes to an unordered subscriber.
//	processes  A backlog of 500 aggregates goes to one mesh, and to three. Each runs 8 handlers of 50 ms at once.
//	held       Events wait behind the exhausted first events of 1,000 aggregates. The memory is the growth of this program's
//	           live heap. A transaction with events of other aggregates is timed until they are handled, before and after
//	           the events are held. At last, one exhausted event is replayed, and timed until its first follower starts.
package main
