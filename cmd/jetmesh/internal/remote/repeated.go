package remote

import "github.com/spf13/pflag"

// repeated collects every value of a flag that other commands take only once.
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
