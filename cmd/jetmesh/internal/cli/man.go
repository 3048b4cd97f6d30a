package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"jetmesh/cmd/jetmesh/internal/settings"
)

// newMan returns the hidden command that generates man pages for distribution packages.
func newMan() *cobra.Command {
	return &cobra.Command{
		Use:    "man FOLDER",
		Short:  "Write a man page for each command into a folder",
		Hidden: true,
		Args:   settings.CheckArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			root := cmd.Root()
			root.DisableAutoGenTag = true
			return doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "jetmesh", Manual: "jetmesh"}, args[0])
		},
	}
}
