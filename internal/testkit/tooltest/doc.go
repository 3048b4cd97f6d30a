// Package tooltest provides the programs that tests run. [Build] builds a Go program.
//
// [Need] skips a test whose program is not installed, so that `go test -tags full ./...` passes with only Go and
// Postgres. The Makefile installs all such programs and sets JETMESH_TEST_NO_SKIP, so there the test fails instead.
package tooltest
