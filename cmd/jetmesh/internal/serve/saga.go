package serve

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"
	"github.com/spf13/pflag"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/roles"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// sagaSettings holds the flags of the saga role.
type sagaSettings struct{ orphanAfter, retention time.Duration }

func (c *sagaSettings) register(flags *pflag.FlagSet) {
	flags.DurationVar(&c.orphanAfter, "saga-orphan-after", roles.OrphanAfter, "how long the role saga waits for a service to take a due saga; a saga that no service undoes is dead after about a day")
	flags.DurationVar(&c.retention, "saga-retention", 0, "how long the role saga keeps sagas that committed or were undone (default 168h); negative: forever")
}

// runSaga runs the saga role. The role cannot compensate: it only marks abandoned sagas dead and reports them.
func runSaga(ctx context.Context, s *settings.Settings, c sagaSettings, pool *pgxpool.Pool, monitor *Monitor, log zerolog.Logger, started func()) error {
	relay, err := saga.NewRelay(saga.RelayConfig{Pool: pool, Schema: outbox.Schema(s.Schema), OrphanAfter: c.orphanAfter, Retention: c.retention, Logger: log})
	if err != nil {
		return s.Explain(err)
	}
	done, err := monitor.AddCollectors(relay.Collector())
	if err != nil {
		return err
	}
	defer done()
	started()
	return relay.Run(ctx)
}
