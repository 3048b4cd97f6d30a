package bench

import (
	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"jetmesh/internal/devserver/natsd"
)

// newNATSServer returns the hidden command that runs the benchmark's NATS server as a child process.
func newNATSServer() *cobra.Command {
	return &cobra.Command{
		Use:                "nats-server",
		Short:              "Run a NATS server alone",
		Hidden:             true,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			log := zerolog.New(cmd.ErrOrStderr()).Level(zerolog.WarnLevel)
			return natsd.RunChild(cmd.Context(), args, cmd.OutOrStdout(), log)
		},
	}
}
