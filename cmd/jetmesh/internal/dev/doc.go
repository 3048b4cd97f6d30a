// Package dev holds `jetmesh dev`: a NATS server, a Postgres, the roles of serve and an example service, all run by
// one command without configuration. start.go builds the components, and run.go runs and drains them.
package dev
