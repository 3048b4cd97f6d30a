// Command lint refuses a header of if or switch that changes something outside the statement. A reader takes a
// header for a test, and overlooks the change. A header may declare variables, or assign err and check it.
//
//	lint FILE.go ...
package main
