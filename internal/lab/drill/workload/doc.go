// Package workload holds the definitions that the drill's workers and conductor share: the tables, the fate of each event, and the
// journals.
//
// It imports nothing of the product but event types, so that a worker stays quick to build and the oracle stays independent of the
// product.
package workload
