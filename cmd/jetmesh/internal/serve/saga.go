package serve

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"
	"github.com/spf13/pflag"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// sagaSettings are those of the role saga.
type sagaSettings struct{ orphanAfter, retention time.Duration }

// DefaultOrphanAfter is longer than a service's own relay waits: the service's next deployment may bring the missing action.
const DefaultOrphanAfter = time.Hour

func (c *sagaSettings) register(flags *pflag.FlagSet) {
	flags.DurationVar(&c.orphanAfter, "saga-orphan-after", DefaultOrphanAfter, "how long the role saga waits for a service to take a due saga; five passes later the saga is dead")
	flags.DurationVar(&c.retention, "saga-retention", 0, "how long the role saga keeps sagas that committed or were compensated (default 168h); negative: forever")
}

// runSaga runs the role saga. It has no actions: it only gives up and reports the sagas of services that are gone.
func runSaga(ctx context.Context, s *settings.Settings, c sagaSettings, pool *pgxpool.Pool, monitor *Monitor, log zerolog.Logger, started func()) error {
	relay, err := saga.NewRelay(saga.RelayConfig{Pool: pool, Schema: outbox.Schema(s.Schema), OrphanAfter: c.orphanAfter, Retention: c.retention, Logger: log})
	if err != nil {
		return s.Explain(err)
	}
	done, err := monitor.addCollectors(relay.Collector())
	if err != nil {
		return err
	}
	defer done()
	started()
	return relay.Run(ctx)
}
