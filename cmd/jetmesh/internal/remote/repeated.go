package remote

import "github.com/spf13/pflag"

// repeatedFlag wraps a single-value flag so that it can be repeated, and collects all its values.
type repeated struct {
	pflag.Value
	all []string
}

func (r *repeated) wrap(flag *pflag.Flag) { r.Value, flag.Value = flag.Value, r }

// Set adds a value.
func (r *repeated) Set(value string) error {
	r.all = append(r.all, listOf(value)...)
	return r.Value.Set(value)
}
