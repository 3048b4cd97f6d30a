package direct

import (
	"context"
	"errors"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func newMigrate(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "migrate", Short: "Migrate the outbox's Postgres schema, and grant its use", Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	with := func(do func(ctx context.Context, cmd *cobra.Command, conn *pgx.Conn, schema outbox.Schema) error) func(*cobra.Command, []string) error {
		return func(cmd *cobra.Command, _ []string) error {
			conn, err := s.ConnectDB(cmd.Context())
			if err != nil {
				return err
			}
			defer conn.Close(context.Background())
			return do(s.Logger(cmd.ErrOrStderr()).WithContext(cmd.Context()), cmd, conn, outbox.Schema(s.Schema))
		}
	}
	var source string
	up := &cobra.Command{Use: "up", Short: "Create the schema and apply missing migrations; safe to run concurrently", Args: settings.CheckArgs(cobra.NoArgs),
		RunE: with(func(ctx context.Context, cmd *cobra.Command, conn *pgx.Conn, schema outbox.Schema) error {
			if err := migrateUp(ctx, s, cmd, conn, source); err != nil {
				return err
			}
			return printStatus(ctx, cmd, conn, schema)
		})}
	up.Flags().StringVar(&source, "source", "", "to repair an emptied meta table: the former source id, or new")
	settings.CommandLineOnly(up, "source")

	var target int
	var force bool
	down := &cobra.Command{Use: "down", Short: "Roll back the migrations above a version", Args: settings.CheckArgs(cobra.NoArgs),
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("to") {
				return settings.NewUsageError(errors.New("migrate down: to which version? Give --to; 0 rolls back everything"))
			}
			return nil
		},
		RunE: with(func(ctx context.Context, cmd *cobra.Command, conn *pgx.Conn, schema outbox.Schema) error {
			if err := schema.MigrateDown(ctx, conn, target, force); err != nil {
				return err
			}
			return printStatus(ctx, cmd, conn, schema)
		})}
	down.Flags().IntVar(&target, "to", 0, "version to roll back to; 0 rolls back everything, events included")
	down.Flags().BoolVar(&force, "force", false, "roll back even if the outbox holds events that are not handled or skipped")
	settings.CommandLineOnly(down, "to", "force")

	status := &cobra.Command{Use: "status", Short: "List the migrations and when they were applied", Args: settings.CheckArgs(cobra.NoArgs), RunE: with(printStatus)}
	validate := &cobra.Command{Use: "validate", Short: "Fail unless this program can use the schema", Args: settings.CheckArgs(cobra.NoArgs),
		RunE: with(func(ctx context.Context, cmd *cobra.Command, conn *pgx.Conn, schema outbox.Schema) error {
			if err := schema.ValidateMigrations(ctx, conn); err != nil {
				return err
			}
			all, err := schema.MigrationStatus(ctx, conn)
			if err != nil {
				return err
			}
			if last := all[len(all)-1]; last.Newer {
				fmt.Fprintf(cmd.OutOrStdout(), "schema %s is at version %d, newer than this program, which can use it\n", schema, last.Version)
				return nil
			}
			fmt.Fprintf(cmd.OutOrStdout(), "schema %s is at this program's version\n", schema)
			return nil
		})}

	cmd.AddCommand(up, down, status, validate, newMigrateSQL(s), newMigrateGrants(s))
	return cmd
}

// migrateUp applies the missing migrations, and repairs an emptied meta table.
func migrateUp(ctx context.Context, s *settings.Settings, cmd *cobra.Command, conn *pgx.Conn, source string) error {
	err := outbox.Schema(s.Schema).Migrate(ctx, conn)
	if errors.Is(err, operator.ErrMetaEmpty) {
		return restoreMeta(s, cmd, conn, source, err)
	}
	return err
}

// restoreMeta repairs an emptied meta table and finishes the migration. If no source id is given or found, it returns
// the given error, which reported the empty table.
func restoreMeta(s *settings.Settings, cmd *cobra.Command, conn *pgx.Conn, source string, empty error) (err error) {
	schema := outbox.Schema(s.Schema)
	if source == "" && s.NATSURL != "" {
		err = withMesh(s, cmd, func(ctx context.Context, m *mesh.Mesh) (err error) {
			source, err = operator.Schema(schema).LostSource(ctx, conn, m)
			return err
		})
	}
	switch source {
	case "":
		return errors.Join(empty, err)
	case "new":
		source = uuid.NewString()
	}
	err = operator.Schema(schema).RestoreMeta(cmd.Context(), conn, source)
	if errors.As(err, new(*mesh.FieldError)) {
		return settings.NewUsageError(err)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "table %s.meta was empty and is restored, with source id %s\n", schema, source)
	return schema.Migrate(cmd.Context(), conn)
}

func printStatus(ctx context.Context, cmd *cobra.Command, conn *pgx.Conn, schema outbox.Schema) error {
	all, err := schema.MigrationStatus(ctx, conn)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "VERSION\tNAME\tAPPLIED\tOLDEST PROGRAM")
	for _, m := range all {
		applied := "no"
		if !m.AppliedAt.IsZero() {
			applied = m.AppliedAt.UTC().Format(time.RFC3339)
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%d\n", m.Version, m.Name, applied, m.OldestProgram)
	}
	return w.Flush()
}
