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

	"jetmesh/internal/obs/advice"
	"jetmesh/internal/text/spelling"
)

// Effective is one setting as `jetmesh config` prints it. The JSON names are stable.
type Effective struct {
	Name     string   `json:"name"`     // the flag's name, which is also the key in the file
	Value    string   `json:"value"`    // the effective value; secrets are masked
	From     string   `json:"from"`     // the value's origin: "default", "--name", a variable, or file:line
	Variable string   `json:"variable"` // the environment variable that sets it
	Commands []string `json:"commands"` // the commands that use it; empty means all
}

// ListEffective resolves and lists the settings of all commands, overwriting their flags' values. unknown lists the
// JETMESH_ variables that match no setting. It warns of values that seem to hold a variable.
func (s *Settings) ListEffective(cmd *cobra.Command) (list []*Effective, unknown []string, err error) {
	root := cmd.Root()
	src, err := readSources(root, s.Environ)
	errs := []error{err}
	byName := map[string]*Effective{}
	origins := map[string]string{}
	reported := map[string]bool{} // a shared flag fails once for each command; report it once
	for _, c := range CommandsOf(root) {
		if c.Hidden {
			continue
		}
		from, err := src.apply(c)
		maps.Copy(origins, from)
		if err != nil && !reported[err.Error()] {
			reported[err.Error()] = true
			errs = append(errs, err)
		}
		for name, f := range FlagsOf(c) {
			st := byName[name]
			if st == nil {
				st = &Effective{Name: name, Value: EffectiveValue(f), From: cmp.Or(from[name], "default"), Variable: VariableOf(name), Commands: []string{}}
				if s.Origins[name] == devOrigin {
					st.From = devOrigin
				}
				byName[name] = st
			}
			if root.PersistentFlags().Lookup(name) == nil && c.InheritedFlags().Lookup(name) == nil { // list an inherited flag only under its parent command
				st.Commands = append(st.Commands, strings.TrimPrefix(c.CommandPath(), root.Name()+" "))
			}
		}
	}
	if name, value := settingOf(advice.Variable), src.env[advice.Variable]; value != "" { // it has no flag
		byName[name] = &Effective{Name: name, Value: value, From: advice.Variable, Variable: advice.Variable, Commands: []string{}}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		list = append(list, byName[name])
	}
	warnOfVariables(new(Settings).Logger(cmd.ErrOrStderr()), origins, CommandsOf(root)...)
	known := knownSettings(root)
	unknown = slices.DeleteFunc(unknownVariables(src.env, known), func(name string) bool {
		return spelling.Closest(settingOf(name), known) != "" // readSources already reports misspellings as errors
	})
	return list, unknown, errors.Join(errs...)
}

var defaultInUsage = regexp.MustCompile(`[(; ]default:? ([^()]*)\)`)

// EffectiveValue returns a flag's value for display, with secrets masked. For a zero value it returns the default that
// the flag's help text names, because a library applies that default later.
func EffectiveValue(f *pflag.Flag) string {
	if value := f.Value.String(); !slices.Contains([]string{"0", "", "0s", "[]"}, value) {
		return Mask(f.Name, value)
	}
	if text := defaultInUsage.FindStringSubmatch(f.Usage); text != nil {
		return text[1]
	}
	return f.Value.String()
}
