package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

// jobs groups the top-level commands, in the order of the help.
var jobs = []struct{ title, commands string }{
	{"Commands to see what is wrong:", "overview trace doctor map"},
	{"Commands for events:", "events dead published scheduled recurring jobs"},
	{"Commands for subscribers and partners:", "subs topics webhooks rules contracts"},
	{"Commands for sagas and flows:", "sagas commands"},
	{"Commands to run a mesh:", "dev setup serve migrate topology token config"},
	{rareTitle, "audit relays erase recover outbox support bench version completion help"},
}

const rareTitle = "Commands for rare occasions:"

// rareCommands come last in their group's help.
var rareCommands = []string{
	"commands enqueue", "commands fail", "commands mark-handled", "commands running",
	"events enqueue", "events fail", "events mark-handled", "events replace", "events wait",
	"sagas resolve", "sagas skip-step", "sagas skip-undo", "sagas undo",
	"subs filter", "subs give-up", "subs move", "subs rename", "subs resend", "subs rm", "subs set",
	"webhooks guide", "webhooks rm", "webhooks rotate", "webhooks stats", "webhooks types",
}

// A command with more than fewFlags flags lists these first, and those of its usage line and its examples.
var everydayFlags = strings.Fields(`actor admin-listen aggregate-id all data dry-run error-text group history limit listen name outcome output
	payload per-second reason roles secret-file since source state status subscriber target tenant to topic type until url waiting yes`)

const fewFlags = 10

// isConnectionFlag reports whether a flag is explained in `jetmesh help connection`, rather than with each command.
func isConnectionFlag(root *cobra.Command, name string) bool {
	return root.PersistentFlags().Lookup(name) != nil || slices.Contains([]string{settings.AdminURLFlag, "token", "token-file", "admin-timeout"}, name)
}

// layOutHelp adds the examples and the topic connection, and makes all commands print [help].
func layOutHelp(root *cobra.Command) {
	admin := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(settings.Settings).Admin.RegisterConnection(admin)
	root.AddCommand(&cobra.Command{Use: "connection", Short: "The flags that say which servers to use",
		Long: `Most commands for operators call the admin server, and need its URL and a token:

` + flagLines(func(*pflag.Flag) bool { return true }, admin) + `
dev, setup, serve, migrate, topology, token, doctor, support, erase, topics, outbox, recover and most subs
commands connect to Postgres and NATS themselves. If JETMESH_NATS_URL has the user relay, operators' commands
use JETMESH_ADMIN_NATS_URL of the same server instead. All commands take these flags:

` + flagLines(func(*pflag.Flag) bool { return true }, root.PersistentFlags()) + `
Each flag may be given as a variable instead (JETMESH_MAX_LAG for --max-lag), or in the YAML file that --config names,
under the flag's name (max-lag: 5000). Flags override variables, and variables override the file. jetmesh config
shows the effective settings.`})
	for _, cmd := range settings.CommandsOf(root) {
		if text := cmp.Or(examples[pathOf(cmd)], firstExamples(cmd.Commands())); text != "" {
			cmd.Example = "  " + strings.ReplaceAll(text, "\n", "\n  ")
		}
	}
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		text := help(cmd)
		if width := operate.Width(cmd.OutOrStdout()); width > 0 {
			text = fitHelp(text, width)
		}
		fmt.Fprint(cmd.OutOrStdout(), text)
	})
}

func firstExamples(commands []*cobra.Command) string {
	var lines []string
	for _, cmd := range commands {
		if first, _, _ := strings.Cut(examples[pathOf(cmd)], "\n"); first != "" {
			lines = append(lines, first)
		}
	}
	return strings.Join(lines, "\n")
}

// help says what a command does and shows its examples. The details follow, and what is rare comes last.
func help(cmd *cobra.Command) string {
	if cmd.IsAdditionalHelpTopicCommand() {
		return cmd.Long + "\n"
	}
	var parts []string
	section := func(title, body string) {
		if body != "" {
			parts = append(parts, strings.Trim(title+"\n"+body, "\n"))
		}
	}
	summary, details, _ := strings.Cut(cmp.Or(cmd.Long, cmd.Short+"."), "\n\n")
	section("", summary)
	section("Examples:", cmd.Example)
	if !cmd.HasParent() {
		for _, job := range jobs {
			section(job.title, commandLines(named(cmd, strings.Fields(job.commands))))
		}
		section("", "`jetmesh help COMMAND` explains a command. `jetmesh help connection` lists the flags for servers,\ntokens and the settings file.")
		section("", details)
		return strings.Join(parts, "\n\n") + "\n"
	}
	section("", details)
	usage := "  " + cmd.UseLine()
	if cmd.HasAvailableSubCommands() {
		usage += "\n  " + cmd.CommandPath() + " COMMAND"
	}
	section("Usage:", usage)
	isRare := func(c *cobra.Command) bool { return slices.Contains(rareCommands, pathOf(c)) }
	section("Commands:", commandLines(slices.DeleteFunc(slices.Clone(cmd.Commands()), isRare)))
	section(rareTitle, commandLines(slices.DeleteFunc(slices.Clone(cmd.Commands()), func(c *cobra.Command) bool { return !isRare(c) })))
	everyday, rare := flagSections(cmd)
	section("Flags:", everyday)
	section("More flags:", rare)
	section("", "`jetmesh help connection` lists the flags for servers, tokens and the settings file.")
	return strings.Join(parts, "\n\n") + "\n"
}

// named returns the subcommands with these names, in that order.
func named(cmd *cobra.Command, names []string) (commands []*cobra.Command) {
	for _, name := range names {
		if i := slices.IndexFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == name }); i >= 0 {
			commands = append(commands, cmd.Commands()[i])
		}
	}
	return commands
}

// flagSections describes the flags that are special to a command.
func flagSections(cmd *cobra.Command) (everyday, rare string) {
	lines := func(wanted func(name string) bool) string {
		special := func(f *pflag.Flag) bool {
			return f.Name != "help" && !isConnectionFlag(cmd.Root(), f.Name) && wanted(f.Name)
		}
		return flagLines(special, cmd.LocalFlags(), cmd.InheritedFlags())
	}
	if all := lines(func(string) bool { return true }); strings.Count(all, "\n") <= fewFlags {
		return all, ""
	}
	taught := strings.Fields(strings.NewReplacer("[", " ", "(", " ").Replace(cmd.Use + " " + cmd.Example))
	isEveryday := func(name string) bool {
		return slices.Contains(everydayFlags, name) || slices.Contains(taught, "--"+name)
	}
	return lines(isEveryday), lines(func(name string) bool { return !isEveryday(name) })
}

func commandLines(commands []*cobra.Command) (text string) {
	padding := len("completion")
	for _, c := range commands {
		padding = max(padding, len(c.Name()))
	}
	for _, c := range commands {
		if c.IsAvailableCommand() || c.Name() == "help" {
			text += fmt.Sprintf("  %-*s  %s\n", padding, c.Name(), c.Short)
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

// pathOf returns a command's path without the program's name, such as "events ls".
func pathOf(cmd *cobra.Command) string {
	return strings.TrimSpace(strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()))
}
