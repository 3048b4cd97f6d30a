// Package travel copies the tenant and listed headers from a context to the events that are written with it.
//
// A context holds any header, but the writer's list decides which others an event gets. The header baggage is
// OpenTelemetry's baggage, and lives where OpenTelemetry keeps it.
package travel
