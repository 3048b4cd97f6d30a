// Package rig gives each run of a benchmark new outboxes and a new NATS server. The runs share one Postgres server.
package rig
