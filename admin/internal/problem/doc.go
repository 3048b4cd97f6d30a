// Package problem turns errors into the admin API's error responses (RFC 9457). Handlers return plain errors, and
// [Of] alone decides their status and code.
package problem
