// Package pgrights lists the grants of each kind of Postgres user, checks that a user has them, and describes
// permission and login errors for health probes.
package pgrights
