// Package logtest captures logs in tests: [Log] for assertions, and [Tail] to show the last lines when a test fails.
package logtest
