package settings

import (
	"fmt"

	"github.com/spf13/cobra"
)

// CheckEmpty makes cmd warn of an empty value, as from an unset variable, for flags that narrow what it does. Scripts may
// mean that, but an empty --tenant is refused: it would show one customer the events of all. Call CheckEmpty after setting
// cmd.Args. Names that cmd has no flag for are ignored.
func CheckEmpty(cmd *cobra.Command, names ...string) {
	checkArgs := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		for _, name := range names {
			switch f := cmd.Flags().Lookup(name); {
			case f == nil || !f.Changed || f.Value.String() != "" && f.Value.String() != "[]":
			case name == "tenant":
				return NewUsageError(fmt.Errorf("--%s is empty: give a value, or leave the flag out", name))
			default:
				fmt.Fprintf(cmd.ErrOrStderr(), "Warning: --%s is empty, so it narrows nothing.\n", name)
			}
		}
		if checkArgs == nil {
			return nil
		}
		return checkArgs(cmd, args)
	}
}
