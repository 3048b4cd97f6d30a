package settings

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// OutputFormat is the value of the -o flag: table, terminal or json.
type OutputFormat string

// Register adds -o to cmd, and sets cmd.PreRunE to validate it.
func (o *OutputFormat) Register(cmd *cobra.Command) {
	o.registerFlag(cmd.Flags())
	cmd.PreRunE = func(*cobra.Command, []string) error { return o.Check() }
}

func (o *OutputFormat) registerFlag(flags *pflag.FlagSet) {
	flags.StringVarP((*string)(o), "output", "o", "table", "table, terminal (a terminal's words and columns, also in a pipe) or json")
}

// Check returns a usage error unless the format is known.
func (o *OutputFormat) Check() error {
	if *o != "table" && *o != "terminal" && *o != "json" {
		return NewUsageError(fmt.Errorf("-o must be table, terminal or json, not %q", string(*o)))
	}
	return nil
}

// PrintJSON writes v as indented JSON.
func PrintJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}
