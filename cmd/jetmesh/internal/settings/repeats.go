package settings

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// selectingFlags choose what a command shows or changes. Of other flags the last value counts, so that a script can
// override its defaults.
var selectingFlags = []string{
	"actor", "aggregate-id", "aggregate-type", "before", "consumer", "error-text", "failed-since", "from", "key", "name", "outbox", "outcome", "owner", "search",
	"service", "since", "source", "state", "status", "subscriber", "subscription", "target", "tenant", "to", "trace-id", "type", "until", "waiting",
}

// readingCommands are the names of the commands that change nothing. There the last value of a selecting flag counts too.
var readingCommands = []string{
	"asyncapi", "audit", "check", "config", "deliveries", "doctor", "export", "failed", "flows", "guide", "ls", "map", "overview", "permissions",
	"relays", "show", "sql", "stats", "status", "summary", "support", "trace", "validate", "wait",
}

// RefuseRepeats makes the commands that change something refuse two values for a selecting flag that takes one.
func RefuseRepeats(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		switch f.Value.(type) {
		case pflag.SliceValue, interface{ AddsUp() }, *singleValue:
		default:
			if slices.Contains(selectingFlags, f.Name) {
				f.Value = &singleValue{Value: f.Value}
			}
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, sub := range cmd.Commands() {
		RefuseRepeats(sub)
	}
}

// A singleValue remembers the different texts that it was set to.
type singleValue struct {
	pflag.Value
	given []string
}

func (v *singleValue) Set(text string) error {
	if !slices.Contains(v.given, text) {
		v.given = append(v.given, text)
	}
	return v.Value.Set(text)
}

func checkRepeats(cmd *cobra.Command) error {
	if slices.Contains(readingCommands, cmd.Name()) {
		return nil
	}
	var errs []error
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if v, ok := f.Value.(*singleValue); ok && len(v.given) > 1 {
			errs = append(errs, fmt.Errorf("--%s takes one value here, but got %q and %q: run the command once for each", f.Name, Shorten(v.given[0]), Shorten(v.given[1])))
		}
	})
	return errors.Join(errs...)
}
