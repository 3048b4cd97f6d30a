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
	stdout = operate.Escaped(stdout)
	stderr = operate.Escaped(stderr)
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

Start with jetmesh dev, which runs a whole mesh on this machine. When something is wrong, start with jetmesh overview.

Exit codes: 0 done, 1 failed, 2 the command line or a setting is wrong. Commands of the admin API also
use: 3 not found, 4 not permitted, 5 conflict, 6 partly done, 7 unreachable, 130 interrupted.`,
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       version.Read().String(), // printed by --version
		Args:          settings.CheckArgs(cobra.NoArgs),
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(s.FlagError)
	s.Register(root.PersistentFlags())
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return s.Complete(cmd) }
	root.AddCommand(serve.Command(&s), dev.Command(&s), newConfig(&s), newVersion(), newMan())
	root.AddCommand(settings.AllowDev(remote.Commands(&s))...)
	root.AddCommand(settings.AllowDev(direct.Commands(&s))...)
	root.AddCommand(bench.Commands(&s)...)
	settings.ReadAsTyped(root)
	settings.RefuseRepeats(root)
	layOutHelp(root)
	wrapHelp(root)
	return root
}
