// Package readcommitted runs the mesh's own statements in transactions with an explicit isolation level and settings.
//
// The mesh shares a database whose defaults were chosen for business transactions. With a default of serializable, a
// relay's reads would make business transactions fail with error 40001.
package readcommitted
