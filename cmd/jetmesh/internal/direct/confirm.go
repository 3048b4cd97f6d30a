package direct

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
)

// confirm asks a yes-or-no question, and returns an error unless the answer is yes.
func confirm(cmd *cobra.Command, question string) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "%s [y/N] ", question)
	answer, err := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case "y", "yes":
		return nil
	case "":
		if err != nil {
			return settings.NewUsageError(errors.New("no answer on stdin: give --yes"))
		}
	}
	return errors.New("not confirmed, nothing was changed")
}
