package cli

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

// keepFormerNames makes the former names of commands and flags lead to today's. Help, completion and man pages show
// none of them. A hidden command or flag that still has such a name keeps its own meaning.
func keepFormerNames(root *cobra.Command) {
	commands := map[string]*cobra.Command{}
	for _, cmd := range settings.CommandsOf(root) {
		commands[pathOf(cmd)] = cmd
		keepFormerFlags(cmd.Flags())
	}
	for _, former := range slices.Sorted(maps.Keys(operate.FormerCommands)) {
		if commands[former] == nil {
			cmd := commands[operate.FormerCommands[former]]
			cmd.Aliases = append(cmd.Aliases, strings.Fields(former)[1])
		}
	}
}

func keepFormerFlags(flags *pflag.FlagSet) {
	renamed := maps.Clone(operate.FormerFlags)
	maps.DeleteFunc(renamed, func(former, name string) bool { return flags.Lookup(former) != nil || flags.Lookup(name) == nil })
	if len(renamed) > 0 {
		flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
			return pflag.NormalizedName(cmp.Or(renamed[name], name))
		})
	}
}

// pathOf returns a command's path without the program's name, such as "events ls".
func pathOf(cmd *cobra.Command) string {
	return strings.TrimSpace(strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()))
}

// formerNameNote tells somebody who has asked for help under a former name what the command is called today.
func formerNameNote(cmd *cobra.Command) string {
	if !cmd.HasParent() {
		return ""
	}
	called := pathOf(cmd.Parent()) + " " + cmp.Or(cmd.CalledAs(), cmd.Name())
	if name, renamed := operate.FormerCommands[called]; renamed {
		return "  jetmesh " + called + " still works, and is now called jetmesh " + name + "."
	}
	return ""
}
