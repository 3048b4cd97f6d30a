// Package version reports the jetmesh version, commit and schema version that are built into the running program.
package version
