package remote

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/net/http/httpguts"
)

// errHeader does not quote the input, because any part of a mistyped header may be a secret.
var errHeader = errors.New("--header must be NAME=VALUE, with no colon or space in the name; quote a value that has spaces")

// cutHeader splits a --header value of the form NAME=VALUE.
func cutHeader(text string) (name, value string, err error) {
	name, value, ok := strings.Cut(text, "=")
	if !ok || !httpguts.ValidHeaderFieldName(name) {
		return "", "", errHeader
	}
	return name, value, nil
}

// noArgsBesideHeaders is cobra.NoArgs, but does not quote an argument that may be the rest of an unquoted header.
func noArgsBesideHeaders(cmd *cobra.Command, args []string) error {
	if len(args) > 0 && cmd.Flags().Changed("header") {
		return errors.Join(errors.New("this command takes no arguments"), errHeader)
	}
	return cobra.NoArgs(cmd, args)
}
