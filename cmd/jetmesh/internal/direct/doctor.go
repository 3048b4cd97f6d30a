package direct

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func newDoctor(s *settings.Settings) *cobra.Command {
	var strict, all bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check servers, schema, streams, permissions and backlogs, and suggest fixes",
		Long: `Check servers, schema, streams, permissions and backlogs, and suggest fixes. Nothing is changed.

A terminal gets the verdict and the problems, each with its remedy. A pipe gets a line for every check.
If one server is unreachable, the other is still checked. A read-only Postgres user suffices (usage
on the schema, select on its tables, pg_monitor). Some NATS checks need the admin user.

With --admin-url or a token, the warnings and errors of the mesh's other outboxes are added. The exit
code covers them only with --outbox '*', which leaves all checks to the admin servers.

It exits with 1 if it finds an error, and with --strict also for a warning.`,
		Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("outbox") {
				return doctorInOutbox(cmd.Context(), cmd.OutOrStdout(), s, strict, all)
			}
			s.UseDev(settings.NeedPostgres)
			s.UseDev(settings.NeedNATS)
			if s.DatabaseURL == "" && s.NATSURL == "" {
				return settings.NewUsageError(errors.New("which mesh? Give --database-url and --nats-url, or set JETMESH_DATABASE_URL and JETMESH_NATS_URL"))
			}
			if timeout < 100*time.Millisecond || timeout > time.Minute {
				return settings.NewUsageError(fmt.Errorf("--timeout must be between 100ms and 1m, not %s", timeout))
			}
			if _, err := s.NATS.Options(); err != nil {
				return err
			}
			report := doctor.Run(cmd.Context(), doctorConfig(s, timeout))
			var err error
			if s.Admin.Output == "json" {
				err = settings.PrintJSON(cmd.OutOrStdout(), struct {
					doctor.Report
					Others *othersReport `json:"otherOutboxes,omitempty"`
				}{report, checkOtherOutboxes(cmd.Context(), s, report)})
			} else {
				err = printReport(cmd.OutOrStdout(), report, func() *othersReport { return checkOtherOutboxes(cmd.Context(), s, report) }, all)
			}
			return errors.Join(err, findingsError(withPrintedCounts(cmd.OutOrStdout(), s, report), strict))
		},
	}
	remote.AddAPIFlags(s, cmd).PreRunE = func(*cobra.Command, []string) error { return s.Admin.Output.Check() }
	cmd.Flags().BoolVar(&all, "all", false, "on a terminal, also list the checks that passed")
	cmd.Flags().BoolVar(&strict, "strict", false, "exit with 1 for warnings too")
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Second, "timeout of each check")
	settings.CommandLineOnly(cmd, "all", "strict", "timeout")
	return cmd
}

func doctorConfig(s *settings.Settings, timeout time.Duration) doctor.Config {
	cfg := doctor.Config{DatabaseURL: s.DatabaseURL, Schema: outbox.Schema(s.Schema), Prefix: s.Prefix, Domain: s.NATS.Domain, Timeout: timeout}
	cfg.Lost = func(ctx context.Context, db *pgxpool.Pool, m *mesh.Mesh) (int, error) {
		copies, err := backup.New(backup.Config{DB: db, Schema: cfg.Schema, Mesh: m, Logger: zerolog.Nop()})
		if err != nil {
			return 0, err
		}
		return copies.Lost(ctx)
	}
	cfg.LostPauses = func(ctx context.Context, db *pgxpool.Pool, m *mesh.Mesh) ([]string, error) {
		copies, err := backup.New(backup.Config{DB: db, Schema: cfg.Schema, Mesh: m, Logger: zerolog.Nop()})
		if err != nil {
			return nil, err
		}
		return copies.Unpaused(ctx)
	}
	if s.NATSURL != "" {
		cfg.ConnectNATS = func(ctx context.Context) (*nats.Conn, error) { return s.ConnectNATS(ctx, zerolog.Nop()) }
	}
	return cfg
}

// withPrintedCounts returns the report with the numbers of errors and warnings that were printed. On a terminal, all
// findings about one stopped service are printed as one.
func withPrintedCounts(w io.Writer, s *settings.Settings, r doctor.Report) doctor.Report {
	if s.Admin.Output == "json" || operate.Width(w) == 0 {
		return r
	}
	shown := doctor.FoldServices(r.Findings)
	r.Errors -= len(ofLevel(r.Findings, doctor.Error)) - len(ofLevel(shown, doctor.Error))
	r.Warnings -= len(ofLevel(r.Findings, doctor.Warning)) - len(ofLevel(shown, doctor.Warning))
	return r
}

func findingsError(r doctor.Report, strict bool) error {
	if r.Errors == 0 && (!strict || r.Warnings == 0) {
		return nil
	}
	return fmt.Errorf("doctor: %s, %s", quantity.Of(r.Errors, "error"), quantity.Of(r.Warnings, "warning"))
}
