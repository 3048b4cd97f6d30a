package settings

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/internal/text/spelling"
)

// withSuggestion appends "did you mean …?" to err if name resembles a known name.
func withSuggestion(err error, name, prefix string, known map[string]bool) error {
	if near := spelling.Closest(name, known); near != "" {
		return fmt.Errorf("%w; did you mean %s%s?", err, prefix, near)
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

// synonyms are words that people try, with the commands that they may mean. The first that exists is suggested.
var synonyms = map[string][]string{
	"status":        {"overview", "show"},
	"failures":      {"events summary --errors", "summary --errors"},
	"flows":         {"sagas flows"},
	"subscribers":   {"subs"},
	"subscriptions": {"subs"},
	"replay":        {"events replay"},
	"retry":         {"events replay", "replay"},
	"list":          {"events ls", "ls"},
	"ls":            {"events ls"},
	"get":           {"show"},
	"delete":        {"rm", "discard", "cancel"},
	"remove":        {"rm", "discard", "cancel"},
}

// withCommandSuggestion appends the subcommand that an unknown word may mean.
func withCommandSuggestion(err error, cmd *cobra.Command, word string) error {
	known := commandNames(cmd)
	for _, meant := range synonyms[word] {
		if first, _, _ := strings.Cut(meant, " "); known[first] {
			return fmt.Errorf("%w; did you mean `%s %s`?", err, cmd.CommandPath(), meant)
		}
	}
	return withSuggestion(err, word, "", known)
}
