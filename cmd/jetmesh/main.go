// Command jetmesh runs and operates a mesh: `jetmesh dev` on one machine with nothing
// configured, `jetmesh serve` against servers that exist.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/obs/version"
)

// Exit codes. Scripts depend on them. Commands of the admin API have more: see exitCodes.
const (
	exitOK      = operate.ExitOK
	exitFailure = operate.ExitFailed
	exitUsage   = operate.ExitUsage
)

func main() {
	// The first signal drains; a second one, after the default action is back, kills.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	limitMemory(ctx, memlimit.FromCgroup)
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// usageError marks an error of the command line, as against one of the work.
type usageError struct{ error }

// run is main without the process: answers go to stdout, logs and errors to stderr.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	stdout, stderr = operate.Escaped(stdout), operate.Escaped(stderr) // names, errors and answers are written by others
	root := newRoot()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	return printError(cmd, args, stderr, err)
}

func newRoot() *cobra.Command {
	var s settings
	root := &cobra.Command{
		Use:   "jetmesh",
		Short: "The event mesh for Go services on Postgres and NATS JetStream",
		Long: `The event mesh for Go services on Postgres and NATS JetStream.

Each flag may be given as a variable instead (JETMESH_MAX_LAG for --max-lag), or in the YAML file that --config names,
under the flag's name (max-lag: 5000). Flags override variables, and variables override the file. jetmesh config
shows the effective settings.

Exit codes: 0 done, 1 failed, 2 the command line or a setting is wrong. Commands of the admin API also
use: 3 not found, 4 not permitted, 5 conflict, 6 partly done, 7 unreachable, 130 interrupted.`,
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       version.Read().String(), // of --version
		Args:          usage(cobra.NoArgs),
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(s.flagError)
	s.register(root.PersistentFlags())
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return s.complete(cmd) }
	root.AddCommand(newServe(&s), newMigrate(&s), newOutbox(&s), newDev(&s), newBench(&s), newSubs(&s), newTopology(&s), newToken(&s), newDoctor(&s), newSupport(&s), newConfig(&s), newNATSServer(), newBareRelay(), newSizeHost(),
		newOverview(&s), newEvents(&s), newScheduled(&s), newErase(&s), newCommands(&s), newDead(&s), newSagas(&s), newRelays(&s), newAudit(&s), newJobs(&s), newTrace(&s), newRules(&s), newWebhooksGroup(&s), newVersion())
	root.AddCommand(newMan())
	acceptDays(root)
	wrapHelp(root)
	return root
}

// usage turns the errors of an argument check into usage errors.
func usage(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		if err == nil {
			return nil
		}
		if cmd.HasAvailableSubCommands() && len(args) > 0 {
			err = meant(err, args[0], "", commandNames(cmd))
		}
		return newUsageError(err)
	}
}

// meant adds the name that a misspelt one may stand for.
func meant(err error, name, before string, known map[string]bool) error {
	if near := nearest(name, known); near != "" {
		return fmt.Errorf("%w; did you mean %s%s?", err, before, near)
	}
	return err
}

func commandNames(cmd *cobra.Command) map[string]bool {
	names := map[string]bool{}
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			names[c.Name()] = true
		}
	}
	return names
}

func flagNames(cmd *cobra.Command) map[string]bool {
	names := map[string]bool{}
	add := func(f *pflag.Flag) { names[f.Name] = !f.Hidden }
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	return names
}

// newUsageError marks err as a mistake in the command line or a setting. The command then exits with code 2.
func newUsageError(err error) error { return usageError{err} }

// isUsageError reports whether err is, or wraps, a usage error.
func isUsageError(err error) bool { return errors.As(err, new(usageError)) }

// flagError turns an error of flag parsing into a usage error, with a suggestion for a misspelt flag.
func (s *settings) flagError(cmd *cobra.Command, err error) error {
	if unknown := (*pflag.NotExistError)(nil); errors.As(err, &unknown) && unknown.GetSpecifiedShortnames() == "" {
		err = meant(err, unknown.GetSpecifiedName(), "--", flagNames(cmd))
	}
	// Report errors in the settings at the same time.
	if more := (usageError{}); errors.As(s.complete(cmd), &more) {
		err = errors.Join(err, more.error)
	}
	return newUsageError(err)
}
