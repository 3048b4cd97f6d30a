// Package natsroles generates NATS server configuration for a mesh: one user per role with that role's permissions,
// logging in by password or NKEY, and optionally TLS certificates ([Secure]).
package natsroles
