// Package tooltest provides the programs that tests run. [Build] builds a Go program.
//
// [Need] skips a test whose program is not installed, so that `go test -tags full ./...` passes with only Go and
// Postgres. Under make, the test first gets its program from [Install], and fails if it is still missing.
package tooltest
