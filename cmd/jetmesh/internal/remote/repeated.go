package remote

import (
	"strings"

	"github.com/spf13/pflag"
)

// repeatedFlag wraps a single-value flag so that it can be repeated. The flag gets all values, joined with commas.
type repeatedFlag struct {
	pflag.Value
	all []string
}

func (r *repeatedFlag) wrap(flag *pflag.Flag) { r.Value, flag.Value = flag.Value, r }

// Set adds a value.
func (r *repeatedFlag) Set(value string) error {
	r.all = append(r.all, optionalList(value)...)
	return r.Value.Set(strings.Join(r.all, ","))
}

// AddsUp exempts the flag from settings.RefuseRepeats.
func (*repeatedFlag) AddsUp() {}
