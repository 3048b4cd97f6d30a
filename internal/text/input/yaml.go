package input

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"

	"go.yaml.in/yaml/v4"
)

// YAML is a parsed YAML or JSON file that maps names to values. Several documents in one file are merged.
type YAML struct {
	Path    string
	Entries []Entry

	content Content
}

// An Entry is a name and its value, with aliases resolved.
type Entry struct{ Key, Value *yaml.Node }

// Content selects how strictly the values of a file are checked.
type Content int

const (
	// Settings are exact values. Typographic quotes and special spaces next to a value are rejected as artifacts of an
	// editor or a web page.
	Settings Content = iota
	// Prose may hold any character, including Markdown.
	Prose
)

// ReadYAML reads a file in any encoding that [Decode] accepts. On error, the result still holds the entries that could be
// read.
func ReadYAML(path string, content Content) (YAML, error) {
	f := YAML{Path: path, content: content}
	text, err := ReadText(path)
	if err != nil {
		return f, err
	}
	documents, err := f.parse(text)
	if err != nil {
		return f, err
	}
	all := &yaml.Node{Kind: yaml.MappingNode}
	for _, top := range documents {
		budget := maxNodes
		if err := f.check(top, 0, &budget); err != nil {
			return f, err
		}
		top = Resolve(top)
		switch {
		case top.Kind == yaml.MappingNode:
			all.Content = append(all.Content, top.Content...)
		case !isNull(top):
			return f, f.errorf(top.Line, "%s", cmp.Or(lineProblem(top.Value), "must be lines of the form `name: value`"))
		}
	}
	f.Entries, err = f.entries(all)
	return f, err
}

func (f YAML) errorf(line int, format string, args ...any) error {
	return fmt.Errorf("%s:%d: %s", f.Path, line, fmt.Sprintf(format, args...))
}

// Resolve returns the target of an alias node. It returns any other node unchanged.
func Resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

// These limits apply to a document after its aliases are expanded.
const (
	maxNodes = 1 << 20
	maxDepth = 200
)

// check rejects recursive or excessive aliases, values that YAML drops because it reads them as a tag or an anchor, and
// artifacts of pasting in [Settings].
func (f YAML) check(n *yaml.Node, depth int, budget *int) error {
	*budget--
	n = Resolve(n)
	switch {
	case depth > maxDepth || *budget < 0:
		return f.errorf(n.Line, "is nested too deeply, or its aliases repeat too much")
	case n.Kind == yaml.ScalarNode && n.Value == "" && n.Style&^yaml.TaggedStyle == 0 && (n.Anchor != "" || !isNull(n)):
		return f.errorf(n.Line, "YAML drops a value that begins with ! or &: put it in single quotes")
	}
	for i, child := range n.Content {
		if f.content == Settings {
			if problem := scalarProblem(child, n.Kind == yaml.MappingNode && i%2 == 0); problem != "" {
				return f.errorf(child.Line, "%s", problem)
			}
		}
		if err := f.check(child, depth+1, budget); err != nil {
			return err
		}
	}
	return nil
}

// safeNamePattern matches the names that are safe to show in an error. A syntax mistake can turn a secret into a name.
var safeNamePattern = regexp.MustCompile(`^[\w.-]{1,60}$`)

func displayName(key *yaml.Node) string {
	if safeNamePattern.MatchString(key.Value) {
		return key.Value
	}
	return "this name"
}

// entries lists the entries of a mapping, including entries that merge keys (<<) add.
func (f YAML) entries(mapping *yaml.Node) ([]Entry, error) {
	var own, merged []Entry
	var errs []error
	lines := map[string]int{}
	for i := 0; i < len(mapping.Content); i += 2 {
		key, value := Resolve(mapping.Content[i]), Resolve(mapping.Content[i+1])
		switch {
		case key.Kind != yaml.ScalarNode:
			errs = append(errs, f.errorf(key.Line, "a name is expected"))
		case key.ShortTag() == "!!merge":
			more, err := f.mergedEntries(value)
			merged = append(merged, more...)
			errs = append(errs, err)
		case key.Style == 0 && trim(key.Value) != key.Value:
			errs = append(errs, f.errorf(key.Line, "a no-break space or an invisible character stands beside the name: delete it, and indent with plain spaces"))
		case lines[key.Value] > 0:
			errs = append(errs, f.errorf(key.Line, "%s was given before, in line %d", displayName(key), lines[key.Value]))
		default:
			lines[key.Value] = key.Line
			own = append(own, Entry{key, value})
		}
	}
	for _, e := range merged {
		if lines[e.Key.Value] == 0 {
			lines[e.Key.Value] = e.Key.Line
			own = append(own, e)
		}
	}
	return own, errors.Join(errs...)
}

func (f YAML) mergedEntries(value *yaml.Node) (all []Entry, err error) {
	sources := []*yaml.Node{value}
	if value.Kind == yaml.SequenceNode {
		sources = value.Content
	}
	for _, source := range sources {
		source = Resolve(source)
		if source.Kind != yaml.MappingNode {
			return nil, f.errorf(source.Line, "<< takes a mapping, or a list of mappings")
		}
		more, err := f.entries(source)
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	return all, nil
}
