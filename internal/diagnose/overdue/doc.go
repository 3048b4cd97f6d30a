// Package overdue finds scheduled events that are due but have not reached the outbox, and explains why. Doctor and the
// admin overview report its results.
package overdue
