package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"jetmesh/internal/obs/version"
)

func newVersion() *cobra.Command {
	var o outputFormat
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version, commit, newest migration and Go version",
		Args:  checkArgs(cobra.NoArgs),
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
