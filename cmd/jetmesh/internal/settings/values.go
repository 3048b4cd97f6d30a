package settings

import (
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/internal/text/input"
)

// ReadAsTyped makes the flags of cmd and its subcommands read values as people mean them: a duration may have days, and
// 010 is ten. This also applies to values from environment variables and the settings file.
func ReadAsTyped(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		if _, done := f.Value.(typedValue); done {
			return
		}
		switch f.Value.Type() {
		case "duration":
			f.Value = typedValue{f.Value, plainDuration}
			if f.DefValue == "0s" {
				f.DefValue = "0" // the help text omits a default of "0", but would show "0s"
			}
		case "int", "int32", "int64", "uint", "uint32", "uint64":
			f.Value = typedValue{f.Value, plainInteger}
		case "float64":
			f.Value = typedValue{f.Value, plainNumber}
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, sub := range cmd.Commands() {
		ReadAsTyped(sub)
	}
}

// A typedValue converts text to the form that pflag reads correctly.
type typedValue struct {
	pflag.Value
	plain func(string) (string, error)
}

func (v typedValue) Set(text string) error {
	text, err := v.plain(text)
	if err != nil {
		return err
	}
	return v.Value.Set(text)
}

func plainDuration(text string) (string, error) {
	d, err := input.Duration(text)
	return d.String(), err
}

func plainInteger(text string) (string, error) { return input.Decimal(text), nil }

func plainNumber(text string) (string, error) {
	f, err := input.Number(text)
	return strconv.FormatFloat(f, 'g', -1, 64), err
}
