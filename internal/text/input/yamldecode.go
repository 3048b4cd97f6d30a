package input

import (
	"encoding/json"
	"errors"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

// DecodeYAML reads a file that maps names to values of type T, a struct with yaml tags. Unknown fields are errors.
// Fields accept the formats of [Number], [Duration] and [Time], and a [json.RawMessage] accepts any value. A name
// without a value leaves its field zero, except that a *string and a slice of structs become empty and not nil. All
// errors are reported together.
func DecodeYAML[T any](path string, content Content) (map[string]T, error) {
	f, err := ReadYAML(path, content)
	values, errs := map[string]T{}, []error{err}
	for _, e := range f.Entries {
		var value T
		errs = append(errs, f.decode(displayName(e.Key), e.Value, reflect.ValueOf(&value).Elem()))
		values[e.Key.Value] = value
	}
	return values, errors.Join(errs...)
}

func (f YAML) decode(name string, n *yaml.Node, to reflect.Value) (err error) {
	listOfStructs := to.Kind() == reflect.Slice && to.Type().Elem().Kind() == reflect.Struct
	if isNull(n) {
		if text, ok := to.Addr().Interface().(**string); ok {
			*text = new("")
		} else if listOfStructs {
			to.Set(reflect.MakeSlice(to.Type(), 0, 0))
		}
		return nil
	}
	switch field := to.Addr().Interface().(type) {
	case *json.RawMessage:
		value, err := f.jsonValue(n)
		if err == nil {
			*field, err = json.Marshal(value)
		}
		return err
	case *int:
		*field, err = integer(n.Value)
	case *float64:
		*field, err = Number(n.Value)
	case *time.Duration:
		*field, err = Duration(n.Value)
	case *time.Time:
		if n.Decode(field) != nil { // YAML defines its own timestamps, in UTC unless they name a zone
			*field, err = Time(n.Value)
		}
	default:
		switch {
		case to.Kind() == reflect.Struct && n.Kind == yaml.MappingNode:
			return f.decodeFields(name, n, to)
		case listOfStructs && n.Kind == yaml.SequenceNode:
			to.Set(reflect.MakeSlice(to.Type(), len(n.Content), len(n.Content)))
			for i, item := range n.Content {
				err = errors.Join(err, f.decode("an item of "+name, Resolve(item), to.Index(i)))
			}
			return err
		case n.Decode(field) != nil: // replace the decoder's error, which quotes the value
			err = errors.New("must be " + describeType(to.Type()))
		}
	}
	if err != nil {
		return f.errorf(n.Line, "%s %v", name, err)
	}
	return nil
}

func (f YAML) decodeFields(name string, n *yaml.Node, to reflect.Value) error {
	var known []string
	for field := range to.Type().Fields() {
		known = append(known, field.Tag.Get("yaml"))
	}
	entries, err := f.entries(n)
	errs := []error{err}
	for _, e := range entries {
		if i := slices.Index(known, e.Key.Value); i >= 0 {
			errs = append(errs, f.decode(known[i], e.Value, to.Field(i)))
		} else {
			errs = append(errs, f.errorf(e.Key.Line, "unknown field: %s takes %s", name, strings.Join(known, ", ")))
		}
	}
	return errors.Join(errs...)
}

func describeType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return describeType(t.Elem())
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "text"
	case reflect.Slice:
		return "a list like [a, b]"
	}
	return "indented lines of the form `name: value`, each name once"
}

// decimal matches plain decimal numbers. YAML also reads 01234, +4930123, 0x1F and 12_34 as numbers, but users mean
// them as codes.
var decimal = regexp.MustCompile(`^(-?)(0|[1-9]\d*|[1-9]\d{0,2}(?:_\d{3})+)?(?:\.(\d*))?([eE][-+]?\d+)?$`)

// jsonValue converts a node to a JSON value as it was written: numbers keep their digits, and dates and codes become
// strings.
func (f YAML) jsonValue(n *yaml.Node) (any, error) {
	n = Resolve(n)
	switch n.Kind {
	case yaml.MappingNode:
		entries, err := f.entries(n)
		object := map[string]any{}
		for _, e := range entries {
			if err == nil {
				object[e.Key.Value], err = f.jsonValue(e.Value)
			}
		}
		return object, err
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, item := range n.Content {
			var err error
			if list[i], err = f.jsonValue(item); err != nil {
				return nil, err
			}
		}
		return list, nil
	}
	switch n.ShortTag() {
	case "!!null":
		return nil, nil
	case "!!bool":
		return strings.EqualFold(n.Value, "true"), nil
	case "!!int", "!!float":
		if parts := decimal.FindStringSubmatch(n.Value); parts != nil && parts[2]+parts[3] != "" {
			whole, fraction := strings.ReplaceAll(parts[2], "_", ""), parts[3]
			if whole == "" {
				whole = "0"
			}
			if fraction != "" {
				fraction = "." + fraction
			}
			return json.Number(parts[1] + whole + fraction + parts[4]), nil
		}
	}
	return n.Value, nil
}
