package remote

import "github.com/spf13/pflag"

// repeatedFlag wraps a single-value flag so that it can be repeated, and collects all its values.
type repeatedFlag struct {
	pflag.Value
	all []string
}

func (r *repeatedFlag) wrap(flag *pflag.Flag) { r.Value, flag.Value = flag.Value, r }

// Set adds a value.
func (r *repeatedFlag) Set(value string) error {
	r.all = append(r.all, optionalList(value)...)
	return r.Value.Set(value)
}
