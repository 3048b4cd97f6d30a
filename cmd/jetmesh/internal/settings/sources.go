package settings

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Every flag of every command is a setting: where it is not given, its variable counts (JETMESH_MAX_LAG for --max-lag), then the key
// of its name in the file that --config or JETMESH_CONFIG names. An empty variable counts as none. Flags for a single call, such as
// --yes, are not settings: see argument.

const VariablePrefix = "JETMESH_"

// FallbackVariables are variables that count where a setting's own is not there.
var FallbackVariables = map[string]string{"database-url": "DATABASE_URL"}

// annotationArgument marks flags that are no settings.
const annotationArgument = "jetmesh_argument"

// CommandLineOnly marks flags as command-line only. They apply to one call, and must not come from a forgotten variable or file.
func CommandLineOnly(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		if err := cmd.Flags().SetAnnotation(name, annotationArgument, []string{"true"}); err != nil {
			panic(err) // there is no such flag
		}
	}
}

func isSetting(f *pflag.Flag) bool {
	return f.Name != "help" && f.Name != "version" && f.Annotations[annotationArgument] == nil
}

func VariableOf(name string) string {
	return VariablePrefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// FlagsOf lists a command's settings by name.
func FlagsOf(cmd *cobra.Command) map[string]*pflag.Flag {
	flags := map[string]*pflag.Flag{}
	add := func(f *pflag.Flag) {
		if isSetting(f) {
			flags[f.Name] = f
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	return flags
}

// CommandsOf are all commands that take settings.
func CommandsOf(cmd *cobra.Command) []*cobra.Command {
	if !takesSettings(cmd) {
		return nil
	}
	list := []*cobra.Command{cmd}
	for _, c := range cmd.Commands() {
		list = append(list, CommandsOf(c)...)
	}
	return list
}

// takesSettings is false for cobra's built-in commands, and for child processes, which their parent configures.
func takesSettings(cmd *cobra.Command) bool {
	return !cmd.DisableFlagParsing && cmd.Name() != "help" && cmd.Name() != "completion" && (!cmd.HasParent() || cmd.Parent().Name() != "completion")
}

// knownSettings are the names of the settings of all commands.
func knownSettings(root *cobra.Command) map[string]bool {
	known := map[string]bool{}
	add := func(f *pflag.Flag) {
		if isSetting(f) {
			known[f.Name] = true
		}
	}
	for _, cmd := range CommandsOf(root) { // FlagsOf would copy the inherited flags into every command
		cmd.Flags().VisitAll(add)
		cmd.PersistentFlags().VisitAll(add)
	}
	return known
}

// sources are where settings come from beside the command line.
type sources struct {
	env  map[string]string
	file file
}

// readSources reads the file, if one is named, and checks the names of variables and keys. The partial result is usable after an
// error.
func readSources(root *cobra.Command) (sources, error) {
	src := sources{env: map[string]string{}}
	for _, v := range os.Environ() {
		if name, value, _ := strings.Cut(v, "="); value != "" {
			src.env[name] = value
		}
	}
	known := knownSettings(root)
	errs := []error{checkVariables(src.env, known)}
	if path := configPath(root, src.env); path != "" {
		var err error
		src.file, err = readFile(path)
		errs = append(errs, err, src.file.checkKeys(known))
	}
	return src, errors.Join(errs...)
}

const configFlag = "config"

// configPath returns the file to read. There is no default file.
func configPath(root *cobra.Command, env map[string]string) string {
	if f := root.PersistentFlags().Lookup(configFlag); f != nil && f.Changed {
		return f.Value.String()
	}
	return env[VariableOf(configFlag)]
}

// ofOthers are variables with the product's prefix that are no settings.
func ofOthers(name, value string) bool {
	switch rest := strings.TrimPrefix(name, VariablePrefix); {
	case strings.HasPrefix(rest, "TEST_"), strings.HasSuffix(rest, "_PASSWORD"): // of nats.conf
		return true
	case strings.HasSuffix(rest, "_PORT"): // Kubernetes tells pods of a service of that name
		return strings.HasPrefix(value, "tcp://") || strings.HasPrefix(value, "udp://")
	}
	return false
}

// checkVariables refuses a variable that is a setting's name misspelt. Other unknown variables may belong to other software
// (Kubernetes invents some for a service named jetmesh), and must not keep a process from starting; `jetmesh config` lists those.
func checkVariables(env map[string]string, known map[string]bool) error {
	var errs []error
	for _, name := range unknownVariables(env, known) {
		if near := nearest(settingOf(name), known); near != "" {
			errs = append(errs, fmt.Errorf("%s: there is no such setting; did you mean %s?", name, VariableOf(near)))
		}
	}
	return errors.Join(errs...)
}

func unknownVariables(env map[string]string, known map[string]bool) []string {
	var unknown []string
	for _, name := range slices.Sorted(maps.Keys(env)) {
		if strings.HasPrefix(name, VariablePrefix) && !ofOthers(name, env[name]) && !known[settingOf(name)] {
			unknown = append(unknown, name)
		}
	}
	return unknown
}

// settingOf is the inverse of VariableOf.
func settingOf(variable string) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, VariablePrefix), "_", "-"))
}

// A given is a value from a variable or the file.
type given struct {
	from   string // "JETMESH_MAX_LAG", "jetmesh.yaml:3"
	text   string
	values []string // of a list in the file
	list   bool
}

// lookUp finds a setting's value: the variable's, else the file's.
func (src sources) lookUp(name string) (given, bool) {
	if f := VariableOf(name); src.env[f] != "" && !ofOthers(f, src.env[f]) {
		return given{from: f, text: src.env[f]}, true
	}
	if alias := FallbackVariables[name]; src.env[alias] != "" {
		return given{from: alias, text: src.env[alias]}, true
	}
	e, ok := src.file.entries[name]
	return given{from: fmt.Sprintf("%s:%d", src.file.path, e.line), text: e.text, values: e.values, list: e.list}, ok
}

// set gives a flag its value without marking it changed: changed means given on the command line.
func (g given) set(f *pflag.Flag) error {
	var err error
	slice, isList := f.Value.(pflag.SliceValue)
	switch {
	case !g.list:
		err = f.Value.Set(g.text)
	case isList:
		err = slice.Replace(g.values)
	default:
		return fmt.Errorf("%s: %s takes one value, not a list", g.from, f.Name)
	}
	if err != nil {
		return fmt.Errorf("%s: %s must be %s, not %q", g.from, f.Name, kindOf(f), Mask(f.Name, Shorten(g.text)))
	}
	return nil
}

func kindOf(f *pflag.Flag) string {
	switch kind := f.Value.Type(); kind {
	case "bool":
		return "true or false"
	case "duration":
		return "a duration like 90s, 10m, 24h or 7d"
	case "int", "int32", "int64", "uint", "uint32", "uint64":
		return "a whole number"
	case "float64":
		return "a number"
	default:
		return "a " + kind
	}
}

// apply fills unset flags from variables and the file, and returns each value's origin. It reports all errors together.
func (src sources) apply(cmd *cobra.Command) (from map[string]string, err error) {
	from = map[string]string{}
	flags := FlagsOf(cmd)
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		f := flags[name]
		if f.Changed {
			from[name] = "--" + name
			continue
		}
		if g, ok := src.lookUp(name); ok {
			from[name] = g.from
			errs = append(errs, g.set(f))
		}
	}
	return from, errors.Join(errs...)
}

// joinSorted joins errors that come in no order of their own.
func joinSorted(errs []error) error {
	slices.SortFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return errors.Join(errs...)
}
