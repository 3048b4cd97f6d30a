// Package store holds the definitions that writers, operators and the relay share: schema names, a [Row] and its columns,
// the values of tracked_status, changes of scheduled events, and small query helpers.
//
// A statement that only one package runs stays in that package, above its use.
package store
