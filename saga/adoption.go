package saga

import (
	"context"
	"errors"
	"time"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/retry"
	"jetmesh/outbox"
)

// adoptionCheckInterval does not follow RelayConfig.Interval, because a report expires after 30 s.
const adoptionCheckInterval = 2 * time.Second

// reportCopies tells operators of each wait for an adoption, until ctx ends. The workers signal that they have met a copy.
func (r *Relay) reportCopies(ctx context.Context, copied retry.Signal) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-copied:
			r.reportUntilAdopted(ctx)
		}
	}
}

// reportUntilAdopted keeps its report in the copy's table, since a saga relay has no NATS connection.
func (r *Relay) reportUntilAdopted(ctx context.Context) {
	if !errors.Is(r.cfg.Schema.RefuseCopy(ctx, r.cfg.Pool), outbox.ErrCopy) { // the signal may be older than the adoption
		return
	}
	r.cfg.Logger.Error().Str("remedy", lasterror.AdoptionRemedy).Msg("the database is now a copy: the saga relay waits for an adoption")
	report := lasterror.Report{
		Instance: r.cfg.Instance, Role: lasterror.Saga, Outbox: pooler.Target(r.cfg.Pool).Database + "." + string(r.cfg.Schema),
		Error: lasterror.ErrAwaitsAdoption.Error(), Remedy: lasterror.AdoptionRemedy, Since: time.Now().UTC(),
	}
	table := func(ctx context.Context, statement string, args ...any) error {
		_, err := r.log.db.Exec(ctx, r.cfg.Schema.SQL(statement), args...)
		return err
	}
	defer report.DeleteFrom(table)
	for range retry.NowAndEvery(ctx, adoptionCheckInterval) {
		if r.cfg.Schema.RefuseCopy(ctx, r.cfg.Pool) == nil {
			r.cfg.Logger.Info().Msg("the saga relay no longer waits for an adoption")
			return
		}
		report.StoreIn(ctx, table)
	}
}
