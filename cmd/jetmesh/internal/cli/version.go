package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/obs/version"
)

func newVersion() *cobra.Command {
	var o settings.OutputFormat
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version, commit, newest migration and Go version",
		Args:  settings.CheckArgs(cobra.NoArgs),
		// Skip the root command's validation, so that the version is printed even if a setting is invalid.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
		RunE: func(cmd *cobra.Command, _ []string) error {
			program := version.Read()
			if o == "json" {
				return settings.PrintJSON(cmd.OutOrStdout(), program)
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), program)
			return err
		},
	}
	o.Register(cmd)
	return cmd
}
