//go:build full

package relay

import "context"

// MigratedTemplate creates an outbox in a template database. TestMain sets it, because the migrations are in package
// outbox, which a test inside this package cannot import.
var MigratedTemplate func(ctx context.Context, url string) error
