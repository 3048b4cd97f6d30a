// Package leaktest wraps a package's tests in TestMain. It detects tests that hang, and goroutines that tests leave
// running.
package leaktest
