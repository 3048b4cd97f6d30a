package cli

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/bench"
	"jetmesh/cmd/jetmesh/internal/dev"
	"jetmesh/cmd/jetmesh/internal/direct"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/serve"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/obs/version"
)

// Run executes a command line and returns its exit code. Results go to stdout, logs and errors to stderr.
func Run(ctx context.Context, args, environ []string, stdout, stderr io.Writer) int {
	// Output may contain untrusted text.
	stdout = operate.Escaped(stdout, environ)
	stderr = operate.Escaped(stderr, environ)
	root := newRoot(environ)
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	return printError(cmd, args, stderr, err)
}

func newRoot(environ []string) *cobra.Command {
	s := settings.Settings{Environ: environ}
	root := &cobra.Command{
		Use:   "jetmesh",
		Short: "The event mesh for Go services on Postgres and NATS JetStream",
		Long: `The event mesh for Go services on Postgres and NATS JetStream.

Exit codes: 0 done, 1 failed, 2 the command line or a setting is wrong, 3 not found, 4 no token or
one without the permission, 5 the record is in the wrong state or has changed, 6 partly done,
7 unreachable or no answer in time, 130 interrupted.`,
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       version.Read().String(), // printed by --version
		Args:          settings.CheckArgs(cobra.NoArgs),
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(s.FlagError)
	s.Register(root.PersistentFlags())
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		err := s.Complete(cmd)
		if output := cmd.Flag("output"); output != nil && output.Value.String() == "terminal" {
			operate.UseTerminalForm(cmd.OutOrStdout())
		}
		return err
	}
	root.AddCommand(serve.Command(&s), dev.Command(&s), newConfig(&s), newVersion(), newMan())
	root.AddCommand(settings.AllowDev(remote.Commands(&s))...)
	root.AddCommand(settings.AllowDev(direct.Commands(&s))...)
	root.AddCommand(bench.Commands(&s)...)
	settings.ReadAsTyped(root)
	settings.RefuseRepeats(root)
	layOutHelp(root)
	return root
}
