// Package published reads an outbox's log of published events, with each subscriber's status.
//
// The relay copies a published event into an ordinary outbox row for each subscriber. A subscriber's [Status] is the
// state of that copy, or the reason why there is none. An event without subscribers has no statuses.
//
// Scheduled publishes enter the log when they are due. Until then, outbox.ListScheduled lists them.
package published
