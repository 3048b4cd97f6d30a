package settings

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// OneValue makes cmd refuse a second, different value for flags that look like lists. It would replace the first.
func OneValue(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		f := cmd.Flags().Lookup(name)
		f.Value = oneValue{f.Value, f}
	}
}

type oneValue struct {
	pflag.Value
	flag *pflag.Flag
}

// Set refuses to replace an earlier value.
func (v oneValue) Set(value string) error {
	if v.flag.Changed && value != v.String() {
		return fmt.Errorf("it takes one value, and has %.80q: run the command once for each", v.String())
	}
	return v.Value.Set(value)
}
