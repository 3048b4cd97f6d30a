package settings

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/internal/obs/advice"
	"jetmesh/internal/text/spelling"
)

// Every flag is also a setting. If the flag is not given, its environment variable applies (JETMESH_MAX_LAG for
// --max-lag), and then its key in the file that --config or JETMESH_CONFIG names. An empty variable is ignored. Flags
// for a single call, such as --yes, are not settings: see CommandLineOnly.

// VariablePrefix starts the name of every setting's environment variable.
const VariablePrefix = "JETMESH_"

// FallbackVariables maps a setting to the environment variable that is read if its JETMESH_ variable is unset.
var FallbackVariables = map[string]string{"database-url": "DATABASE_URL"}

// commandLineOnlyAnnotation marks flags that are never read from variables or the file.
const commandLineOnlyAnnotation = "jetmesh_argument"

// CommandLineOnly marks flags as command-line only. They apply to one call, and must not come from a forgotten variable
// or file.
func CommandLineOnly(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		if err := cmd.Flags().SetAnnotation(name, commandLineOnlyAnnotation, []string{"true"}); err != nil {
			panic(err) // there is no such flag
		}
	}
}

func isSetting(f *pflag.Flag) bool {
	return f.Name != "help" && f.Name != "version" && f.Annotations[commandLineOnlyAnnotation] == nil
}

// VariableOf returns a setting's environment variable, such as JETMESH_MAX_LAG for max-lag.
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

// CommandsOf returns cmd and all its subcommands, except those that take no settings.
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

// knownSettings returns the names of all commands' settings.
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

// sources holds the environment variables and the settings file.
type sources struct {
	env  map[string]string
	file yamlFile
}

// readSources reads the file, if one is named, and checks the names of variables and keys. The partial result is usable
// after an error.
func readSources(root *cobra.Command, environ []string) (sources, error) {
	src := sources{env: variablesIn(environ)}
	known := knownSettings(root)
	errs := []error{checkVariables(src.env, known)}
	if path := configPath(root, src.env); path != "" {
		var err error
		src.file, err = readFile(path)
		errs = append(errs, err, src.file.checkKeys(known))
	}
	return src, errors.Join(errs...)
}

// variablesIn returns the variables that are not empty, by name.
func variablesIn(environ []string) map[string]string {
	env := map[string]string{}
	for _, v := range environ {
		if name, value, _ := strings.Cut(v, "="); value != "" {
			env[name] = value
		}
	}
	return env
}

const configFlag = "config"

// configPath returns the file to read. There is no default file.
func configPath(root *cobra.Command, env map[string]string) string {
	if f := root.PersistentFlags().Lookup(configFlag); f != nil && f.Changed {
		return f.Value.String()
	}
	return env[VariableOf(configFlag)]
}

// isForeignVariable reports whether a JETMESH_ variable is meant for something other than this program's settings.
func isForeignVariable(name, value string) bool {
	switch rest := strings.TrimPrefix(name, VariablePrefix); {
	case strings.HasPrefix(rest, "TEST_"), strings.HasSuffix(rest, "_PASSWORD"): // variables for tests, and passwords for nats.conf
		return true
	case name == advice.Variable: // the libraries read it
		return true
	case strings.HasSuffix(rest, "_PORT"): // Kubernetes sets NAME_PORT=tcp://… for each Service
		return strings.HasPrefix(value, "tcp://") || strings.HasPrefix(value, "udp://")
	}
	return false
}

// checkVariables rejects variables that look like a misspelt setting. Other unknown variables may belong to other
// software (Kubernetes sets some for a Service named jetmesh), so they must not stop the process. `jetmesh config`
// lists them.
func checkVariables(env map[string]string, known map[string]bool) error {
	var errs []error
	for _, name := range unknownVariables(env, known) {
		if near := spelling.Closest(settingOf(name), known); near != "" {
			errs = append(errs, fmt.Errorf("%s: there is no such setting; did you mean %s?", name, VariableOf(near)))
		}
	}
	return errors.Join(errs...)
}

func unknownVariables(env map[string]string, known map[string]bool) []string {
	var unknown []string
	for _, name := range slices.Sorted(maps.Keys(env)) {
		if strings.HasPrefix(name, VariablePrefix) && !isForeignVariable(name, env[name]) && !known[settingOf(name)] {
			unknown = append(unknown, name)
		}
	}
	return unknown
}

// settingOf is the inverse of VariableOf.
func settingOf(variable string) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, VariablePrefix), "_", "-"))
}

// A settingValue is a value from an environment variable or the settings file.
type settingValue struct {
	from   string // the origin, such as "JETMESH_MAX_LAG" or "jetmesh.yaml:3"
	text   string
	values []string // the items, if the file gives a list
	list   bool
}

// lookUp returns a setting's value from the environment, or else from the file.
func (src sources) lookUp(name string) (settingValue, bool) {
	if f := VariableOf(name); src.env[f] != "" && !isForeignVariable(f, src.env[f]) {
		return settingValue{from: f, text: src.env[f]}, true
	}
	if alias := FallbackVariables[name]; src.env[alias] != "" {
		return settingValue{from: alias, text: src.env[alias]}, true
	}
	e, ok := src.file.entries[name]
	return settingValue{from: fmt.Sprintf("%s:%d", src.file.path, e.line), text: e.text, values: e.values, list: e.list}, ok
}

// set assigns the value to the flag. It leaves f.Changed false, which is reserved for flags on the command line.
func (g settingValue) set(f *pflag.Flag) error {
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
		return fmt.Errorf("%s: %s must be %s, not %q", g.from, f.Name, describeType(f), Mask(f.Name, Shorten(g.text)))
	}
	return nil
}

func describeType(f *pflag.Flag) string {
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
		} else if g, ok := src.lookUp(name); ok {
			from[name] = g.from
			errs = append(errs, g.set(f))
		}
		if list, ok := f.Value.(pflag.SliceValue); ok && from[name] != "" && f.Value.Type() == "stringSlice" {
			errs = append(errs, list.Replace(trimmed(list.GetSlice())))
		}
	}
	return from, errors.Join(errs...)
}

// trimmed drops the spaces that people type after a list's commas.
func trimmed(items []string) []string {
	items = slices.Clone(items)
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return items
}

// joinSorted joins errors sorted by text, so that map order does not affect the output.
func joinSorted(errs []error) error {
	slices.SortFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return errors.Join(errs...)
}
