package settings

import (
	"errors"
	"fmt"
	"os"

	"go.yaml.in/yaml/v4"

	"jetmesh/internal/text/input"
	"jetmesh/internal/text/spelling"
)

// yamlFile is the parsed settings file, which maps flag names to values or lists. One file serves all commands, and
// each command reads only its own keys.
type yamlFile struct {
	path    string
	entries map[string]fileEntry
}

type fileEntry struct {
	line   int
	text   string
	values []string
	list   bool
}

// readFile parses the settings file. It reports all errors together, and still returns the valid entries. Errors never
// show a value, because it may be a password.
func readFile(path string) (yamlFile, error) {
	f := yamlFile{path: path, entries: map[string]fileEntry{}}
	read, err := input.ReadYAML(path, input.Settings)
	if _, unreadable := errors.AsType[*os.PathError](err); unreadable {
		err = fmt.Errorf("read the settings file: %w", err)
	}
	errs := []error{err}
	for _, e := range read.Entries {
		errs = append(errs, f.add(e.Key, e.Value))
	}
	return f, errors.Join(errs...)
}

func (f yamlFile) add(key, value *yaml.Node) error {
	entryError := func(format string, args ...any) error {
		return fmt.Errorf("%s:%d: %s %s", f.path, key.Line, Shorten(key.Value), fmt.Sprintf(format, args...))
	}
	e := fileEntry{line: key.Line}
	switch {
	case value.Tag == "!!null":
		return entryError("has no value: give one, or delete the line")
	case value.Kind == yaml.ScalarNode:
		e.text = value.Value
	case value.Kind == yaml.SequenceNode:
		e.list = true
		for _, item := range value.Content {
			item = input.Resolve(item)
			if item.Kind != yaml.ScalarNode || item.Tag == "!!null" {
				return entryError("must be a list of plain values")
			}
			e.values = append(e.values, item.Value)
		}
	default:
		return entryError("holds nested settings: write each setting at the top level, under its flag's name")
	}
	f.entries[key.Value] = e
	return nil
}

// checkKeys refuses keys that no command knows.
func (f yamlFile) checkKeys(known map[string]bool) error {
	var errs []error
	for key, e := range f.entries {
		if known[key] && key != configFlag {
			continue
		}
		err := fmt.Errorf("%s:%d: there is no setting %s", f.path, e.line, Shorten(key))
		if near := spelling.Closest(key, known); near != "" && near != configFlag {
			err = fmt.Errorf("%w; did you mean %s?", err, near)
		}
		errs = append(errs, err)
	}
	return joinSorted(errs)
}
