//go:build full

package relay

import (
	"context"
	"time"
)

// MigratedTemplate creates an outbox in a template database. TestMain sets it, because the migrations are in package
// outbox, which a test inside this package cannot import.
var MigratedTemplate func(ctx context.Context, url string) error

func (w *FailoverWatch) SetMaxOutage(d time.Duration) { w.maxOutage = d }
