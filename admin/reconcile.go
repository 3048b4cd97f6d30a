package admin

import (
	"context"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/retry"
	"jetmesh/internal/upkeep"
)

// reconcileInterval bounds how long a durable's pause may differ from the operator's setting.
const reconcileInterval = 15 * time.Second

// tidyReadersInterval is long, because each round reads the shapes of all subscriptions.
const tidyReadersInterval = 10 * time.Minute

func (a *Admin) reconcile(ctx context.Context) error {
	var swept, tidied, retried time.Time
	for range retry.NowAndEvery(ctx, reconcileInterval) {
		if time.Since(swept) > time.Hour {
			swept = time.Now()
			if err := kv.Open(a.cfg.Mesh.JetStream(), a.cfg.Mesh.Names.FloorsBucket()).ForgetDeleted(ctx, a.cfg.Mesh.Now().Add(-time.Hour)); err != nil && ctx.Err() == nil {
				a.log.Debug().Err(err).Msg("cannot purge deleted checkpoints")
			}
		}
		if time.Since(tidied) > tidyReadersInterval {
			tidied = time.Now()
			if err := upkeep.TidyReaders(ctx, a.cfg.Mesh); err != nil && ctx.Err() == nil {
				a.log.Debug().Err(err).Msg("cannot delete replaced shapes")
			}
		}
		if err := engine.Of(a.cfg.Mesh).Registry.ReconcilePauses(ctx); err != nil && ctx.Err() == nil {
			a.log.Debug().Err(err).Msg("look after pauses")
		}
		if time.Since(retried) > time.Minute {
			retried = time.Now()
			if err := upkeep.ForgetLostRetries(ctx, a.cfg.Mesh, a.deps.Failures); err != nil && ctx.Err() == nil {
				a.log.Debug().Err(err).Msg("cannot delete the records of lost retries")
			}
		}
		if err := upkeep.ForgetProcesses(ctx, a.cfg.Mesh); err != nil && ctx.Err() == nil {
			a.log.Debug().Err(err).Msg("cannot purge the records of killed processes")
		}
	}
	return nil
}
