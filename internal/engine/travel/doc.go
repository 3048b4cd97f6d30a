// Package travel copies listed headers from a context to the events that are written with it.
//
// A context holds any header, but only the writer's list decides which of them an event gets. The header [Baggage] is
// OpenTelemetry's baggage, and lives where OpenTelemetry keeps it.
package travel
