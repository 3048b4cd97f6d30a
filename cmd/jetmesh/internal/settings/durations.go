package settings

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/internal/input"
)

// AcceptDays lets every duration flag of cmd and its subcommands accept days, such as 7d. This also applies to values
// from environment variables and the settings file.
func AcceptDays(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		if _, done := f.Value.(daysValue); done || f.Value.Type() != "duration" {
			return
		}
		f.Value = daysValue{f.Value}
		if f.DefValue == "0s" {
			f.DefValue = "0" // the help text omits a default of "0", but would show "0s"
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, sub := range cmd.Commands() {
		AcceptDays(sub)
	}
}

type daysValue struct{ pflag.Value }

func (v daysValue) Set(text string) error {
	d, err := input.Duration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}
