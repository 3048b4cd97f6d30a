// Package trace has the handler that builds the timeline of one id: its events, commands, sagas, webhook deliveries,
// notifications and operator actions. If a source is unreachable or the caller may not view it, the trace names the
// source and returns the rest.
package trace
