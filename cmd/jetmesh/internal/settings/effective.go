package settings

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// A Effective is one entry of `jetmesh config`. The JSON names are stable.
type Effective struct {
	Name     string   `json:"name"`     // of the flag, and the key in the file
	Value    string   `json:"value"`    // in force; secrets are masked
	From     string   `json:"from"`     // "default", "--name", the variable, or file:line
	Variable string   `json:"variable"` // that would set it
	Commands []string `json:"commands"` // that take it; empty: all
}

// ListEffective gives the flags of every command their values, also those of commands that do not run.
func ListEffective(cmd *cobra.Command) (list []*Effective, unknown []string, err error) {
	root := cmd.Root()
	src, err := readSources(root)
	errs := []error{err}
	byName := map[string]*Effective{}
	reported := map[string]bool{} // shared flags are set once for each command
	for _, c := range CommandsOf(root) {
		from, err := src.apply(c)
		if err != nil && !reported[err.Error()] {
			reported[err.Error()] = true
			errs = append(errs, err)
		}
		for name, f := range FlagsOf(c) {
			st := byName[name]
			if st == nil {
				st = &Effective{Name: name, Value: EffectiveValue(f), From: cmp.Or(from[name], "default"), Variable: VariableOf(name), Commands: []string{}}
				byName[name] = st
			}
			if root.PersistentFlags().Lookup(name) == nil && c.InheritedFlags().Lookup(name) == nil { // else its parent is listed
				st.Commands = append(st.Commands, strings.TrimPrefix(c.CommandPath(), root.Name()+" "))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		list = append(list, byName[name])
	}
	known := knownSettings(root)
	unknown = slices.DeleteFunc(unknownVariables(src.env, known), func(name string) bool {
		return nearest(settingOf(name), known) != "" // an error, not a remark
	})
	return list, unknown, errors.Join(errs...)
}

var defaultInUsage = regexp.MustCompile(`[(; ]default:? ([^()]*)\)`)

// EffectiveValue is a flag's value, as it may be shown. Where an empty one leaves the default to a library, the flag's help tells it.
func EffectiveValue(f *pflag.Flag) string {
	if value := f.Value.String(); !slices.Contains([]string{"0", "", "0s", "[]"}, value) {
		return Mask(f.Name, value)
	}
	if text := defaultInUsage.FindStringSubmatch(f.Usage); text != nil {
		return text[1]
	}
	return f.Value.String()
}
