// Package promtest reads a Prometheus collector's metrics in tests, and runs a real Prometheus for tests of alerts and
// queries.
package promtest
