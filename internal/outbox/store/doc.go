// Package store holds the definitions that package outbox and its relay share: schema names, column encodings, the
// values of tracked_status, common limits, and small query helpers.
//
// A statement that only one of the two packages runs stays in that package, above its use.
package store
