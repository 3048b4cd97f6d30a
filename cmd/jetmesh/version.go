package main

import (
	"fmt"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"jetmesh/internal/obs/version"
)

func newVersion() *cobra.Command {
	var o format
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version, commit, newest migration and Go version",
		Args:  usage(cobra.NoArgs),
		// Not that of the root: a wrong setting must not keep anybody from the version.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
		RunE: func(cmd *cobra.Command, _ []string) error {
			program := version.Read()
			if o == "json" {
				return printJSON(cmd.OutOrStdout(), program)
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), program)
			return err
		},
	}
	o.register(cmd)
	return cmd
}

// logVersion writes the first line of a log, so that it shows which program wrote the others.
func logVersion(log zerolog.Logger) {
	program := version.Read()
	log.Info().Str("version", program.Version).Str("commit", program.Commit).Int("schema", program.Schema).Str("go", program.Go).Msg("jetmesh starts")
}
