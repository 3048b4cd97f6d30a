// Testreport runs a `go test -json` command, and prints a line for each package, the output of what has failed, the
// skipped tests, and the totals. The Makefile runs all tests through it.
//
//	testreport -repeat 'make test' go test -json ./...
//
// After a failure it prints a command for each package that runs only the failed tests again. With -times FILE it
// saves how long each package and each test took.
package main
