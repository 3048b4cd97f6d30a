// Package spans holds the OpenTelemetry rules that all jetmesh packages share: how a span joins the trace of an event
// or command, and how a span records an error.
package spans
