package settings

import (
	"maps"
	"slices"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/internal/obs/advice"
	"jetmesh/internal/text/input"
)

// WarnOfVariable warns if a value seems to hold a variable such as ${SECRET}. It is no error, because a password may
// look like one. origin names the setting; the value is not logged.
func WarnOfVariable(log zerolog.Logger, origin, value string) {
	if input.HasVariable(value) {
		advice.LiteralVariable.Warn(&log).Str("setting", origin).Msg("a setting seems to hold a variable, but is taken literally: give the value itself")
	}
}

// freeText lists the flags whose values may well be about variables.
var freeText = []string{"payload", "reason", "error-message", "error-text", "description", "transform"}

// warnOfVariables checks the flags that the command line or one of origins has set, each name once.
func warnOfVariables(log zerolog.Logger, origins map[string]string, commands ...*cobra.Command) {
	values := map[string]string{}
	for _, cmd := range commands {
		collect := func(f *pflag.Flag) {
			texts := []string{f.Value.String()}
			if list, ok := f.Value.(pflag.SliceValue); ok {
				texts = list.GetSlice()
			}
			given := f.Changed || origins[f.Name] != "" && isSetting(f)
			if i := slices.IndexFunc(texts, input.HasVariable); given && i >= 0 && !slices.Contains(freeText, f.Name) {
				values[f.Name] = texts[i]
			}
		}
		cmd.Flags().VisitAll(collect)
		cmd.InheritedFlags().VisitAll(collect)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		WarnOfVariable(log, describeOrigin(name, origins[name]), values[name])
	}
}
