// Package sqltx begins and ends the transactions of database/sql, and of the ORMs that are built on it.
//
// It closes two gaps. database/sql interrupts a COMMIT when the transaction's context ends, which leaves the result
// unknown. And Postgres answers the COMMIT of a failed transaction with ROLLBACK, which some drivers take for a success.
package sqltx
