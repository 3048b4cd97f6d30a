package main

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// outputFormat is the flag -o.
type outputFormat string

func (o *outputFormat) register(cmd *cobra.Command) {
	o.registerFlag(cmd.Flags())
	cmd.PreRunE = func(*cobra.Command, []string) error { return o.check() }
}

func (o *outputFormat) registerFlag(flags *pflag.FlagSet) {
	flags.StringVarP((*string)(o), "output", "o", "table", "table or json")
}

func (o *outputFormat) check() error {
	if *o != "table" && *o != "json" {
		return newUsageError(fmt.Errorf("-o must be table or json, not %q", string(*o)))
	}
	return nil
}

func printJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}
