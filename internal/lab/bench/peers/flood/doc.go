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
//	make flood FLAGS='-only hanging -defaults 0.7'   # all of these cases
//
// In the cases that begin with "hang", the calls of one or five further tenants last until their Timeout. The subscriber
// has FairBy, and its handlers have a pool of 24 connections. The quiet tenants begin after two Timeouts. The flood's rate
// is compared with that of a run in which no tenant hangs.
package main
