//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/natscluster"
)

// changedSettings lists unusual but valid settings for each server. A Settings fault applies one entry.
var changedSettings = map[string][]string{
	postgresServer: {
		"default_transaction_isolation = serializable",
		"default_transaction_read_only = on",
		"datestyle = German; timezone = 'Asia/Kathmandu'; bytea_output = escape",
		"idle_session_timeout = '2s'",
		"statement_timeout = '500ms'; lock_timeout = '50ms'",
	},
	natsServer: { // inserted into the jetstream block
		"limits { max_request_batch: 8 }",
		"limits { max_ack_pending: 1000 }",
		"sync_interval: always",
	},
}

const conductor = "drill-conductor" // application_name of the drill's own sessions

// conductorURL returns the URL for the drill's own sessions. It overrides changedSettings, so that the drill can always
// query the database and undo a change.
func (s *servers) conductorURL(database string) string {
	own := url.Values{
		"application_name": {conductor}, "default_transaction_isolation": {"read committed"}, "default_transaction_read_only": {"off"},
		"datestyle": {"ISO"}, "statement_timeout": {"0"}, "lock_timeout": {"0"},
	}
	base, separator := s.postgres.URL(database), "?"
	if strings.Contains(base, "?") {
		separator = "&"
	}
	return base + separator + strings.ReplaceAll(own.Encode(), "+", "%20")
}

// withPostgresSettings changes the defaults of all databases and ends all sessions, so that the change applies. It
// resets the defaults after during returns, but ends no session then: the mesh must leave a read-only session by
// itself.
func (s *servers) withPostgresSettings(ctx context.Context, settings string, during func()) error {
	run := func(sql string) error {
		conn, err := pgx.Connect(ctx, s.databaseURL()) // an earlier fault may have broken the pool's connections
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		_, err = conn.Exec(ctx, sql)
		return err
	}
	alter := func(change string) error {
		return run(fmt.Sprintf(`alter database %[2]s %[1]s; alter database %[3]s %[1]s; alter database %[4]s %[1]s`, change, eventsDB, secondDB, platformDB))
	}
	var err error
	for setting := range strings.SplitSeq(settings, ";") {
		err = errors.Join(err, alter("set "+setting))
	}
	err = errors.Join(err, run(`select pg_terminate_backend(pid) from pg_stat_activity where backend_type = 'client backend' and application_name <> '`+conductor+`'`))
	during()
	return errors.Join(err, alter("reset all"))
}

// withNATSSettings restarts a server with changed settings, calls during, and restarts it with its original settings.
func (s *servers) withNATSSettings(ctx context.Context, node *natscluster.Node, settings string, during func()) error {
	own, err := os.ReadFile(s.natsConfig)
	if err != nil {
		return err
	}
	restart := func(config string) error {
		return errors.Join(os.WriteFile(s.natsConfig, []byte(config), 0o600), node.Restart(context.WithoutCancel(ctx)))
	}
	err = restart(strings.Replace(string(own), "jetstream {", "jetstream {\n"+settings+"\n", 1))
	during()
	// Wait only after restoring: a cluster member does not load durables that exceed its limits, so it cannot catch up
	// under the changed settings.
	return errors.Join(err, restart(string(own)), s.awaitCaughtUp(ctx))
}
