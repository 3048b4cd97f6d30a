package bench

import (
	"context"
	"errors"
	"flag"
	"os"
	"runtime"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/serve"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/bench"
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

// newBareRelay returns the hidden command that runs a minimal publish loop, the baseline for the relay.
func newBareRelay() *cobra.Command {
	return &cobra.Command{
		Use:                "bare-relay",
		Short:              "Send an outbox's events by a bare loop",
		Hidden:             true,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			defer runtime.KeepAlive(serve.Ballast()) // same GC tuning as `jetmesh serve`
			relay := bench.BareRelay{
				DatabaseURL: os.Getenv(settings.VariableOf("database-url")), NATSURL: os.Getenv(settings.VariableOf("nats-url")), Output: cmd.OutOrStdout(),
			}
			return runChild(cmd.Context(), &relay, args)
		},
	}
}

// A childProcess is a part of a benchmark that runs in a separate process.
type childProcess interface {
	Flags() (flags *flag.FlagSet, profile *string)
	Run(ctx context.Context) error
}

func runChild(ctx context.Context, part childProcess, args []string) (err error) {
	flags, profileFile := part.Flags()
	if err := flags.Parse(args); err != nil {
		return settings.NewUsageError(err)
	}
	stopProfile, err := serve.StartProfile(*profileFile)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopProfile()) }()
	return part.Run(ctx)
}

// newSizeHost returns the hidden command in which `bench size` runs many meshes or relays.
func newSizeHost() *cobra.Command {
	return &cobra.Command{
		Use:                "size-host",
		Short:              "Run many meshes, or relays",
		Hidden:             true,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			host := bench.SizeHost{
				DatabaseURL: os.Getenv(settings.VariableOf("database-url")), NATSURL: os.Getenv(settings.VariableOf("nats-url")), Output: cmd.OutOrStdout(),
				Logger: zerolog.New(cmd.ErrOrStderr()).Level(zerolog.WarnLevel),
			}
			return runChild(cmd.Context(), &host, args)
		},
	}
}
