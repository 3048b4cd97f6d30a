package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/cmd/jetmesh/internal/operate"
)

// A setting is one entry of `jetmesh config`. The JSON names are stable.
type setting struct {
	Name     string   `json:"name"`     // of the flag, and the key in the file
	Value    string   `json:"value"`    // in force; secrets are masked
	From     string   `json:"from"`     // "default", "--name", the variable, or file:line
	Variable string   `json:"variable"` // that would set it
	Commands []string `json:"commands"` // that take it; empty: all
}

func newConfig(s *settings) *cobra.Command {
	var o format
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
		Args: usage(cobra.NoArgs),
		// Skip the root's check: this command prints the settings first, then their errors.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, unknown, wrong := settingsInForce(cmd)
			if err := printSettings(cmd, o, list); err != nil {
				return err
			}
			for _, name := range unknown {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s is not a jetmesh setting\n", name)
			}
			if wrong != nil {
				return newUsageError(wrong)
			}
			return nil
		},
	}
	o.register(cmd)
	return cmd
}

func printSettings(cmd *cobra.Command, o format, list []*setting) error {
	if o == "json" {
		return printJSON(cmd.OutOrStdout(), list)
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

// showSettings is the form for a terminal. It leaves out the commands, and has the value last, where it can be long.
func showSettings(w io.Writer, list []*setting, width int) error {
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

// settingsInForce gives the flags of every command their values, also those of commands that do not run.
func settingsInForce(cmd *cobra.Command) (list []*setting, unknown []string, err error) {
	root := cmd.Root()
	src, err := readSources(root)
	errs := []error{err}
	byName := map[string]*setting{}
	reported := map[string]bool{} // shared flags are set once for each command
	for _, c := range commandsOf(root) {
		from, err := src.apply(c)
		if err != nil && !reported[err.Error()] {
			reported[err.Error()] = true
			errs = append(errs, err)
		}
		for name, f := range flagsOf(c) {
			st := byName[name]
			if st == nil {
				st = &setting{Name: name, Value: inForce(f), From: cmp.Or(from[name], "default"), Variable: variableOf(name), Commands: []string{}}
				byName[name] = st
			}
			if root.PersistentFlags().Lookup(name) == nil && c.InheritedFlags().Lookup(name) == nil { // else its parent is listed
				st.Commands = append(st.Commands, strings.TrimPrefix(c.CommandPath(), root.Name()+" "))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		list = append(list, byName[name])
	}
	known := knownSettings(root)
	unknown = slices.DeleteFunc(unknownVariables(src.env, known), func(name string) bool {
		return nearest(settingOf(name), known) != "" // an error, not a remark
	})
	return list, unknown, errors.Join(errs...)
}

var defaultInUsage = regexp.MustCompile(`[(; ]default:? ([^()]*)\)`)

// inForce is a flag's value, as it may be shown. Where an empty one leaves the default to a library, the flag's help tells it.
func inForce(f *pflag.Flag) string {
	if value := f.Value.String(); !slices.Contains([]string{"0", "", "0s", "[]"}, value) {
		return mask(f.Name, value)
	}
	if text := defaultInUsage.FindStringSubmatch(f.Usage); text != nil {
		return text[1]
	}
	return f.Value.String()
}
