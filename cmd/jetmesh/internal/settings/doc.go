// Package settings holds what all commands of jetmesh share. It fills flags from environment variables and the settings
// file, masks secrets, and marks usage errors. It also opens what the settings describe: connections to Postgres and
// NATS, the logger and the span exporter. A typed command that lacks a server gets those of the user's running
// `jetmesh dev`: see [Settings.UseDev].
package settings
