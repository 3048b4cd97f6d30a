package saga

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"jetmesh/internal/jsonx/jsonfields"
)

// maxRequestDepth stops a cycle.
const maxRequestDepth = 200

// digestOf returns the digest of a Work.Request. Digests are stored, so a change of the text that it hashes refuses
// every repeat across the deploy.
//
// That text is not the request's JSON, which changes when a struct gains a field, and which leaves out the fields with
// the tag `json:"-"`. Such a field often says who asks.
func digestOf(request any) ([]byte, error) {
	text, err := canonical(reflect.ValueOf(request), 0)
	switch {
	case err != nil:
		return nil, fmt.Errorf("saga: Work.Request %w", err)
	case text == "nil" || text == `""`:
		return nil, errors.New("saga: a Work with an ID has no Request, so another request with that ID would get its result: " +
			"set Work.Request to who asks and for what, such as []any{userID, cart}")
	}
	sum := sha256.Sum256([]byte(text))
	return sum[:], nil
}

// canonical returns a text that two values share if they hold the same data, whatever their types are called.
func canonical(v reflect.Value, depth int) (string, error) {
	kind := v.Kind()
	switch {
	case depth > maxRequestDepth:
		return "", errors.New("has a cycle, or is nested too deeply: pass only the values that describe the request")
	case !v.IsValid():
		return "nil", nil
	case kind == reflect.Pointer, kind == reflect.Interface:
		return canonical(v.Elem(), depth+1)
	case kind == reflect.Bool:
		return strconv.FormatBool(v.Bool()), nil
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10), nil
	case v.CanUint():
		return strconv.FormatUint(v.Uint(), 10), nil
	case v.CanFloat():
		return strconv.FormatFloat(v.Float(), 'f', -1, v.Type().Bits()), nil
	case kind == reflect.String:
		return quoted(v.String()), nil
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return quoted(string(v.Bytes())), nil
	case kind == reflect.Slice, kind == reflect.Array:
		return canonicalList(v, depth+1)
	case kind == reflect.Map:
		return canonicalMap(v, depth+1)
	case kind == reflect.Struct && isOpaque(v):
		return canonicalOpaque(v)
	case kind == reflect.Struct:
		fields, err := canonicalFields(v, depth+1)
		return unordered(fields), err
	}
	return "", fmt.Errorf("has a %v, which cannot be compared: leave it out", v.Type())
}

// quoted does not use strconv.Quote, whose result depends on Go's version of Unicode.
func quoted(s string) string { return fmt.Sprintf(`"%x"`, s) }

func unordered(entries []string) string {
	slices.Sort(entries)
	return "{" + strings.Join(entries, ",") + "}"
}

func canonicalList(v reflect.Value, depth int) (_ string, err error) {
	items := make([]string, v.Len())
	for i := range items {
		if items[i], err = canonical(v.Index(i), depth); err != nil {
			return "", err
		}
	}
	return "[" + strings.Join(items, ",") + "]", nil
}

func canonicalMap(v reflect.Value, depth int) (string, error) {
	var entries []string
	for k, e := range v.Seq2() {
		key, keyErr := canonical(k, depth)
		value, err := canonical(e, depth)
		if err := cmp.Or(keyErr, err); err != nil {
			return "", err
		}
		entries = append(entries, key+":"+value)
	}
	return unordered(entries), nil
}

// canonicalFields leaves out the empty fields. A pointer to an empty value counts, since it may mean "set this to zero".
func canonicalFields(v reflect.Value, depth int) (entries []string, _ error) {
	_, message := reflect.PointerTo(v.Type()).MethodByName("ProtoReflect") // its unexported fields are caches
	for f, field := range v.Fields() {
		embedded := reflect.Indirect(field)
		switch {
		case field.IsZero(), message && !f.IsExported():
			continue
		case f.Anonymous && embedded.Kind() == reflect.Struct && !isOpaque(embedded) && depth <= maxRequestDepth:
			promoted, err := canonicalFields(embedded, depth+1)
			if err != nil {
				return nil, err
			}
			entries = append(entries, promoted...)
			continue
		case !f.IsExported():
			return nil, fmt.Errorf("has the unexported field %v.%s, which cannot be compared: export it, or pass only the values that describe the request", v.Type(), f.Name)
		}
		value, err := canonical(field, depth)
		if err != nil {
			return nil, err
		}
		isPointer := field.Kind() == reflect.Pointer || field.Kind() == reflect.Interface
		if isPointer || value != "[]" && value != "{}" && value != `""` {
			entries = append(entries, quoted(fieldName(f))+":"+value)
		}
	}
	return entries, nil
}

func fieldName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	if name == "" || name == "-" {
		return f.Name
	}
	return name
}

// isOpaque reports whether a struct shows its data only through a method, as time.Time and big.Int do.
func isOpaque(v reflect.Value) bool {
	for f := range v.Type().Fields() {
		if f.IsExported() || f.Anonymous {
			return false
		}
	}
	pointer := reflect.PointerTo(v.Type())
	return v.CanInterface() && (jsonfields.Marshals(pointer) || jsonfields.MarshalsText(pointer))
}

func canonicalOpaque(v reflect.Value) (string, error) {
	if at, is := v.Interface().(time.Time); is {
		return quoted(at.UTC().Format(time.RFC3339Nano)), nil // the repeat may reach a process in another zone
	}
	pointer := reflect.New(v.Type()) // the method may have either receiver
	pointer.Elem().Set(v)
	data, err := encode(pointer.Interface())
	if err != nil {
		return "", fmt.Errorf("has a %v that cannot be encoded: %w", v.Type(), err)
	}
	return quoted(string(data)), nil
}
