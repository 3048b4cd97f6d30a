// Package tree arranges the steps of traces by cause: a request, its events, their handlers, the events that those
// wrote, and so on. The steps may come from several outboxes, in any order, and with gaps.
package tree
