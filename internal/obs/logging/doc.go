// Package logging holds the logging rules that all jetmesh packages share: which logger a call gets ([From]), the level of
// retry warnings, the limit on repeated handler failures ([FailureLimiter]), and a bridge from zerolog to log/slog.
package logging
