package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

func newConfig(s *settings.Settings) *cobra.Command {
	var o settings.OutputFormat
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Print the effective settings for every command, and where each comes from",
		Long: `Print the effective settings for every command, and where each comes from. Passwords and tokens are masked.

A setting is given as a flag (--max-lag 5000), or as a variable (JETMESH_MAX_LAG=5000; an empty one is ignored), or in
the YAML file that --config or JETMESH_CONFIG names, under the name of the flag (max-lag: 5000), in that order. Without
either no file is read. If JETMESH_DATABASE_URL is not set, DATABASE_URL is used, except by dev.

One file serves all commands. A key that no command knows is an error, and so is a variable that differs by a letter or
two from that of a setting; other variables that begin with JETMESH_ are left alone, and listed here on stderr. Flags
for a single call, such as --yes or --force, are taken from the command line only.`,
		Args: settings.CheckArgs(cobra.NoArgs),
		// Skip the root command's validation: this command prints the settings first, then their errors.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, unknown, wrong := s.ListEffective(cmd)
			if err := printSettings(cmd, o, list); err != nil {
				return err
			}
			for _, name := range unknown {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s is not a jetmesh setting\n", name)
			}
			if wrong != nil {
				return settings.NewUsageError(wrong)
			}
			return nil
		},
	}
	o.Register(cmd)
	return cmd
}

func printSettings(cmd *cobra.Command, o settings.OutputFormat, list []*settings.Effective) error {
	if o == "json" {
		return settings.PrintJSON(cmd.OutOrStdout(), list)
	}
	if width := operate.Width(cmd.OutOrStdout()); width > 0 {
		return showSettings(cmd.OutOrStdout(), list, width)
	}
	w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tVALUE\tFROM\tCOMMANDS")
	for _, st := range list {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", st.Name, cmp.Or(st.Value, "-"), st.From, cmp.Or(strings.Join(st.Commands, ", "), "all"))
	}
	return w.Flush()
}

// showSettings prints the settings for a terminal. It omits the commands, and puts the value last because it can be
// long.
func showSettings(w io.Writer, list []*settings.Effective, width int) error {
	longest := 0
	for _, st := range list {
		longest = max(longest, len(st.Name))
	}
	lines := []string{fmt.Sprintf("%-*s  VALUE", longest, "NAME")}
	for _, st := range list {
		value := cmp.Or(st.Value, "-")
		if st.From != "default" {
			value += " (from " + st.From + ")"
		}
		lines = append(lines, operate.Wrap(fmt.Sprintf("%-*s  %s", longest, st.Name, operate.Printable(value)), longest+2, width))
	}
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}
