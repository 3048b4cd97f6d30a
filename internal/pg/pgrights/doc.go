// Package pgrights checks that a Postgres user has the grants needed by the roles of jetmesh serve, and describes
// permission and login errors for health probes.
package pgrights
