// Package handlerdb is the contract between a runner and the database of a transactional handler. The runner gets its
// connections from a [Database], and the inbox reports back through a [Recall]. So the engine needs no driver, and the
// inbox no runner.
package handlerdb
