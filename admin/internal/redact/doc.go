// Package redact hides the values of the configured hidden fields in responses: in JSON payloads, and in error texts
// and receivers' responses that quote a payload.
package redact
