package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/mesh"
)

// logFault starts a log entry for an operation that will be retried. A missing permission needs an operator, so it is
// logged as an error, with its subject. Other errors use the given level.
func (r *Relay) logFault(level zerolog.Level, err error) *zerolog.Event {
	if level == zerolog.WarnLevel {
		r.upkeep.Note(err)
	}
	if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) {
		return r.log.Error().Err(err).Str("subject", denied.Subject)
	}
	if level == zerolog.WarnLevel {
		return pgoutage.Retry(r.log, r.appPool, err)
	}
	return r.log.WithLevel(level).Err(err)
}

// A permissionDenial is a permission error from Postgres or NATS.
type permissionDenial struct {
	text string
	at   time.Time
}

// denialTTL is how long Ready reports a denial. It exceeds the pause between sessions, so a permission that is still
// missing is reported without interruption.
const denialTTL = 5 * time.Second

func (r *Relay) recordDenial(err error) {
	text := pgrights.DescribeDenial(err)
	if denied, ok := errors.AsType[*mesh.PermissionError](err); ok {
		text = denied.Error()
	}
	r.denial.Store(&permissionDenial{text, time.Now()})
}

// recentDenial describes the missing permission that restarted the relay within denialTTL, or returns "".
func (r *Relay) recentDenial() string {
	if d := r.denial.Load(); d != nil && time.Since(d.at) < denialTTL {
		return d.text
	}
	return ""
}

// hiddenRowsCheck returns a check for row-level security, which makes the relay overlook events without any error. The
// check asks Postgres once a minute.
func (r *Relay) hiddenRowsCheck() func(context.Context) error {
	db, askedAt := r.db, time.Now().Add(-time.Minute/2)
	var hidden string
	return func(ctx context.Context) error {
		if hidden != "" || time.Since(askedAt) > time.Minute {
			askedAt = time.Now()
			hidden = ""
			_ = db.QueryRow(ctx, pgrights.HiddenTablesSQL, string(r.cfg.Schema)).Scan(&hidden) // the session reports an outage
		}
		if hidden == "" {
			return nil
		}
		return fmt.Errorf("row-level security hides the rows of %s: give the relay's user a policy, or bypassrls", hidden)
	}
}
