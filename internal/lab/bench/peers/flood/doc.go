// Command flood measures how long quiet tenants wait behind the flood of others, in turn and in plain order.
//
//	make flood                                   # all cases
//	make flood FLAGS='-only written,webhooks'
//
// Each run gets a new database and NATS server. The flood is committed before the relays start. Once they have read or
// copied it, twenty quiet tenants write twenty events a second between them. An event waits from the start of its
// transaction until its handler starts, or until the receiver has its webhook. The flood's rate is counted meanwhile.
//
// Handlers do 200 events a second: 16 take 80 ms each, or 4 take 200 ms for a batch of 10. So does the flooded endpoint.
// Each quiet tenant has an endpoint too. Webhooks have no setting for plain order, so there the events name their
// customer in another header.
//
// If quiet events still wait when a run ends, its percentiles are only lower bounds.
//
// # Hanging tenants
//
//	make flood FLAGS='-only hang,hang-ordered-tx'
//	make flood FLAGS='-only hanging'   # all of these cases
//
// In the cases that begin with "hang", the calls of one or five further tenants last until their Timeout. The subscriber
// has FairBy, and its handlers have a pool of 24 connections. The quiet tenants begin after two Timeouts. The flood's rate
// is compared with that of a run in which no tenant hangs.
//
// # A shared pool
//
//	make flood FLAGS='-only pool-hang,pool-slow'
//
// In these cases, transactional subscribers share a pool of 4. Quiet calls take 10 ms. There is no flood,
// so the rate is that of the quiet events. It is compared with that of a run without the hanging or slow calls.
//
// In pool-hang, one tenant has 30 hanging events in each of two subscribers, and the others are idle. The quiet tenants
// write to the first two, from one Timeout after the second failure in each.
// In pool-slow, three subscribers have a backlog of 2 s calls, and the fourth gets 60 quiet events at once.
package main
