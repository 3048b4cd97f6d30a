package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"go.yaml.in/yaml/v3"
)

// file is the YAML file of settings: one mapping from the names of flags to values or lists. One file serves all commands; each
// takes its own keys.
type file struct {
	path    string
	entries map[string]entry
}

type entry struct {
	line   int
	text   string
	values []string
	list   bool
}

const maxFile = 1 << 20

// readFile reports everything that is wrong at once; with an error, the entries that are well are
// there. Errors never show a value: it may be a password.
func readFile(path string) (file, error) {
	f := file{path: path, entries: map[string]entry{}}
	text, err := readYAML(path)
	if err != nil {
		return f, err
	}
	dec := yaml.NewDecoder(strings.NewReader(text))
	var doc yaml.Node
	if err := dec.Decode(&doc); err != nil {
		return f, nil // empty: readYAML has checked the syntax
	}
	if err := dec.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return f, fmt.Errorf("%s: holds more than one document: keep only one", path)
	}
	top := resolve(doc.Content[0])
	if top.Kind == yaml.ScalarNode && top.Tag == "!!null" {
		return f, nil // nothing but comments
	}
	if top.Kind != yaml.MappingNode {
		return f, fmt.Errorf("%s:%d: must be lines of the form `setting: value`", path, top.Line)
	}
	var errs []error
	for i := 0; i < len(top.Content); i += 2 {
		errs = append(errs, f.add(top.Content[i], resolve(top.Content[i+1])))
	}
	return f, errors.Join(errs...)
}

func readBounded(path string) ([]byte, error) {
	r, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	data, err := io.ReadAll(io.LimitReader(r, maxFile+1))
	if err == nil && len(data) > maxFile {
		err = fmt.Errorf("%s is larger than %d bytes", path, maxFile)
	}
	return data, err
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func (f file) add(key, value *yaml.Node) error {
	wrong := func(format string, args ...any) error {
		return fmt.Errorf("%s:%d: %s %s", f.path, key.Line, clip(key.Value), fmt.Sprintf(format, args...))
	}
	e := entry{line: key.Line}
	switch {
	case key.Kind != yaml.ScalarNode:
		return fmt.Errorf("%s:%d: a setting's name is expected", f.path, key.Line)
	case value.Tag == "!!null":
		return wrong("has no value: give one, or delete the line")
	case value.Kind == yaml.ScalarNode:
		e.text = value.Value
	case value.Kind == yaml.SequenceNode:
		e.list = true
		for _, item := range value.Content {
			if item = resolve(item); item.Kind != yaml.ScalarNode || item.Tag == "!!null" {
				return wrong("must be a list of plain values")
			}
			e.values = append(e.values, item.Value)
		}
	default:
		return wrong("holds nested settings: write each setting at the top level, under its flag's name")
	}
	if first, twice := f.entries[key.Value]; twice {
		return wrong("was given before, in line %d", first.line)
	}
	f.entries[key.Value] = e
	return nil
}

// checkKeys refuses keys that no command knows.
func (f file) checkKeys(known map[string]bool) error {
	var errs []error
	for key, e := range f.entries {
		if known[key] && key != configFlag {
			continue
		}
		err := fmt.Errorf("%s:%d: there is no setting %s", f.path, e.line, clip(key))
		if near := nearest(key, known); near != "" && near != configFlag {
			err = fmt.Errorf("%w; did you mean %s?", err, near)
		}
		errs = append(errs, err)
	}
	return joinSorted(errs)
}
