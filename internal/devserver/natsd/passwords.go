package natsd

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
)

// Define prepends variable definitions to a NATS configuration. They take precedence over environment variables.
func Define(config []byte, variables map[string]string) []byte {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		fmt.Fprintf(&b, "%s: %q\n", name, variables[name])
	}
	return append([]byte(b.String()), config...)
}

// checkPasswords rejects empty passwords. The server would accept one that comes from an empty variable.
func checkPasswords(opts *server.Options) error {
	var errs []error
	for _, u := range opts.Users {
		if u.Password == "" {
			errs = append(errs, fmt.Errorf("user %s has an empty password", u.Username))
		}
	}
	return errors.Join(errs...)
}
