//go:build unix

// Command cmd runs the fault drill and exits with 1 if anything is wrong afterwards.
//
//	go run ./internal/lab/drill/cmd -duration 20m -seed 1
package main
