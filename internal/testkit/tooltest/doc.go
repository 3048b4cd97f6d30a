// Package tooltest skips a test that needs a program which is not installed, so that `go test ./...` passes with only Go
// and Postgres. The Makefile installs all such programs and sets JETMESH_TEST_NO_SKIP, so there the test fails instead.
package tooltest
