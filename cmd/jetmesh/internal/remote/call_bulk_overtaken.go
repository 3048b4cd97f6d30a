package remote

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

const (
	overtakenFlag     = "leave-out-overtaken"
	overtakenFlagHint = " To leave such events out, add --" + overtakenFlag + "."
)

func (b *bulkFlags) registerLeaveOutOvertaken(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&b.leaveOutOvertaken, overtakenFlag, false, "leave out events whose ordered subscriber has handled a later event of their aggregate")
	settings.CommandLineOnly(cmd, overtakenFlag)
}

// printOvertaken warns of n overtaken events, if there are any.
func printOvertaken(w io.Writer, k resource, n int, hint string) {
	if n == 0 {
		return
	}
	text := quantity.GroupedPhrase(n, k.noun+" was", k.noun+"s were") +
		" overtaken: an ordered subscriber has handled a later event of the same aggregate, so a replay may overwrite newer state."
	fmt.Fprintln(w, operate.Wrap(text+hint, 0, operate.Width(w)))
}

// confirmBatch asks a bulk action's question. If some events are overtaken, it also offers to leave them out of b.
func (c *adminCall) confirmBatch(question string, k resource, b *batch, overtaken int) error {
	if overtaken == 0 {
		return c.confirm(question)
	}
	printOvertaken(c.errs, k, overtaken, "")
	answer, err := c.ask(question+" [y/N, or l to leave out the overtaken]", "y", "yes", "l")
	if answer == "l" {
		b.leaveOutOvertaken()
		b.repeatFlags += "--" + overtakenFlag + " "
	}
	return err
}
