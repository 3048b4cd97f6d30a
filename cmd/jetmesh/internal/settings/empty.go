package settings

import (
	"fmt"

	"github.com/spf13/cobra"
)

// RefuseEmpty makes cmd refuse an empty value, as from an unset variable, for flags that narrow what it does. Call it
// after setting cmd.Args. Names that cmd has no flag for are ignored.
func RefuseEmpty(cmd *cobra.Command, names ...string) {
	checkArgs := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		for _, name := range names {
			if f := cmd.Flags().Lookup(name); f != nil && f.Changed && (f.Value.String() == "" || f.Value.String() == "[]") {
				return NewUsageError(fmt.Errorf("--%s is empty: give a value, or leave the flag out", name))
			}
		}
		if checkArgs == nil {
			return nil
		}
		return checkArgs(cmd, args)
	}
}
