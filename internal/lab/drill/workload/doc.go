// Package workload holds the definitions that the drill and its workers share: the tables, the planned outcome of each
// event, and the journals.
//
// It uses only the product's event types, so that a worker builds quickly and the oracle stays independent of the
// product.
package workload
