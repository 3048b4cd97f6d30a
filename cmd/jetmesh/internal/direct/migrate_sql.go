package direct

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/pg/migrationfile"
	"jetmesh/outbox"
)

func newMigrateSQL(s *settings.Settings) *cobra.Command {
	var cfg migrationfile.Config
	cmd := &cobra.Command{Use: "sql", Short: "Print the SQL of the migrations, or write files for goose or golang-migrate",
		Long: "Print the SQL of the migrations, for your own migration tool.\n\n" +
			"With --format, add files to a folder of migrations instead, up and down, and print their paths. " +
			"After an upgrade of jetmesh, the same command adds the new versions. No existing file is changed.",
		Example: "  jetmesh migrate sql --format goose --dir db/migrations\n" +
			"  jetmesh migrate sql --format golang-migrate --dir db/migrations --above 13 --number 42",
		Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			schema, given := outbox.Schema(s.Schema), cmd.Flags().Changed
			switch {
			case given("number") && cfg.Number == 0:
				return settings.NewUsageError(errors.New("--number must be at least 1"))
			case given("format"):
				return writeMigrationFiles(cmd, schema, cfg)
			case given("dir") || given("number"):
				return settings.NewUsageError(errors.New("--dir and --number need --format goose or --format golang-migrate"))
			}
			text, err := schema.MigrationSQL(cfg.Above)
			if err != nil {
				return err
			}
			fmt.Fprint(cmd.OutOrStdout(), text)
			return nil
		}}
	flags := cmd.Flags()
	flags.IntVar(&cfg.Above, "above", 0, "only migrations above this version; with --format, the default is the newest in the folder")
	flags.StringVar((*string)(&cfg.Format), "format", "", "write files for this tool: goose or golang-migrate")
	flags.StringVar(&cfg.Dir, "dir", "", "folder for the files of --format")
	flags.Int64Var(&cfg.Number, "number", 0, "number of the first file; the default is the next one in the folder")
	settings.CommandLineOnly(cmd, "above", "format", "dir", "number")
	return cmd
}

func writeMigrationFiles(cmd *cobra.Command, schema outbox.Schema, cfg migrationfile.Config) error {
	source, err := schema.MigrationSource()
	if err != nil {
		return err
	}
	paths, err := migrationfile.Write(source, cfg)
	if errors.As(err, new(*migrationfile.ConfigError)) {
		return settings.NewUsageError(fmt.Errorf("--%w", err))
	}
	if err != nil {
		return fmt.Errorf("write migration files: %w", err)
	}
	if len(paths) == 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "nothing to write: version %d of schema %s is the newest\n", len(source.Migrations), schema)
	}
	for _, path := range paths {
		fmt.Fprintln(cmd.OutOrStdout(), path)
	}
	return nil
}
