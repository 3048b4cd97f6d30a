//go:build unix

// Command sagagate is a mutation test for package saga. It removes one element of the saga protocol at a time, and
// checks that a test fails.
//
// It changes no source file, because it compiles with go test -overlay. Each mutant names the test that must catch it,
// and only that test runs. The exit code is 1 if such a test fails on the unchanged code, or if a mutant survives or no
// longer applies.
package main
