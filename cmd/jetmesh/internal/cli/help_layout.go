package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/cmd/jetmesh/internal/settings"
)

// jobs groups the top-level commands, in the order of the help.
var jobs = []struct{ title, commands string }{
	{"Commands to run a mesh:", "dev serve migrate topology token config"},
	{"Commands to see what is wrong:", "overview doctor trace map relays audit support"},
	{"Commands for events:", "events dead published scheduled recurring jobs erase"},
	{"Commands for subscribers and partners:", "subs topics webhooks contracts rules"},
	{"Commands for sagas and flows:", "sagas commands"},
	{"Commands for rare occasions:", "recover outbox bench version completion help"},
}

// isConnectionFlag reports whether a flag is explained in `jetmesh help connection`, rather than with each command.
func isConnectionFlag(root *cobra.Command, name string) bool {
	return root.PersistentFlags().Lookup(name) != nil || slices.Contains([]string{settings.AdminURLFlag, "token", "token-file", "admin-timeout"}, name)
}

// layOutHelp makes the help list commands by job, and only the flags that are special to a command.
func layOutHelp(root *cobra.Command) {
	admin := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(settings.Settings).Admin.RegisterConnection(admin)
	root.AddCommand(&cobra.Command{Use: "connection", Short: "The flags that say which servers to use",
		Long: `Most commands for operators call the admin server, and need its URL and a token:

` + flagLines(func(*pflag.Flag) bool { return true }, admin) + `
dev, serve, migrate, topology, token, doctor, support, erase, topics, outbox, recover and most subs commands
connect to Postgres and NATS themselves. All commands take these flags:

` + flagLines(func(*pflag.Flag) bool { return true }, root.PersistentFlags()) + `
Each flag may be given as a variable instead (JETMESH_MAX_LAG for --max-lag), or in the YAML file that --config names,
under the flag's name (max-lag: 5000). Flags override variables, and variables override the file. jetmesh config
shows the effective settings.`})
	for _, cmd := range settings.CommandsOf(root) {
		if text := examples[strings.TrimPrefix(cmd.CommandPath(), "jetmesh ")]; text != "" {
			cmd.Example = "  " + strings.ReplaceAll(text, "\n", "\n  ")
		}
	}
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		_, err := fmt.Fprint(cmd.OutOrStderr(), usage(cmd))
		return err
	})
}

func usage(cmd *cobra.Command) string {
	var b strings.Builder
	section := func(title, body string) {
		if body != "" {
			fmt.Fprintf(&b, "\n%s\n%s\n", title, strings.TrimSuffix(body, "\n"))
		}
	}
	line := cmd.UseLine()
	if cmd.HasAvailableSubCommands() {
		line += "\n  " + cmd.CommandPath() + " COMMAND"
	}
	fmt.Fprintf(&b, "Usage:\n  %s\n", line)
	section("Aliases:", strings.TrimRight("  "+strings.Join(cmd.Aliases, ", "), " "))
	section("Examples:", cmd.Example)
	if cmd.HasParent() {
		section("Commands:", commandLines(cmd.Commands()))
	} else {
		for _, job := range jobs {
			var commands []*cobra.Command
			for name := range strings.FieldsSeq(job.commands) {
				if i := slices.IndexFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == name }); i >= 0 {
					commands = append(commands, cmd.Commands()[i])
				}
			}
			section(job.title, commandLines(commands))
		}
	}
	special := func(f *pflag.Flag) bool { return f.Name != "help" && !isConnectionFlag(cmd.Root(), f.Name) }
	section("Flags:", flagLines(special, cmd.LocalFlags(), cmd.InheritedFlags()))
	b.WriteString("\n`jetmesh help connection` lists the flags for servers, tokens and the settings file.\n")
	return b.String()
}

func commandLines(commands []*cobra.Command) (text string) {
	for _, c := range commands {
		if c.IsAvailableCommand() || c.Name() == "help" {
			text += fmt.Sprintf("  %-*s %s\n", c.NamePadding(), c.Name(), c.Short)
		}
	}
	return text
}

// flagLines describes the wanted flags. A switch reads --yes, where pflag would print --yes[=true|false].
func flagLines(wanted func(*pflag.Flag) bool, sets ...*pflag.FlagSet) string {
	shown := pflag.NewFlagSet("", pflag.ContinueOnError)
	for _, set := range sets {
		set.VisitAll(func(f *pflag.Flag) {
			if plain := *f; wanted(f) && shown.Lookup(f.Name) == nil {
				if f.Value.Type() == "bool" {
					plain.Value = struct{ pflag.Value }{f.Value} // hides IsBoolFlag
				}
				shown.AddFlag(&plain)
			}
		})
	}
	return shown.FlagUsages()
}
