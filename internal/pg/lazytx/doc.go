// Package lazytx implements the transactions that the mesh opens for a caller. [Tx] is a pgx.Tx that begins lazily: it
// sends BEGIN with the first statement, and can send further statements with COMMIT. This saves up to two round trips.
//
// [Func] runs a function and commits. COMMIT has its own timeout and ignores the caller's context, because a caller
// that is canceled during COMMIT cannot know whether the transaction committed.
//
// # Upgrading pgx
//
// This package is the code most exposed to a pgx upgrade. It reimplements pgx.Tx and must behave like the original, so
// it relies on details of pgx that can change without breaking the build:
//   - It splices "begin" into the caller's SQL just as pgx joins a batch in the simple protocol, and corrects error
//     positions by the length of that prefix.
//   - It mirrors pgx's choice of protocol, the options that a batch accepts, and the moment at which a query reports
//     its error and frees the connection.
//   - It calls query tracers itself for the statements that bypass pgx.
//   - It expects pgx to close the connection when a batch argument cannot be encoded, and then hijacks that connection
//     from the pool and acquires another.
//
// After an upgrade, run this package's tests and read pgx's changelog for batches, tracers and transactions.
package lazytx
