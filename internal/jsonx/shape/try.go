package shape

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"
)

// Try returns every reason why r may fail to read a payload. An absent field is a finding unless it is optional.
// Findings name fields, but never contain a value, or a key of one of the reader's maps.
func Try(r Reader, payload []byte) Result {
	t := trial{reader: r}
	if r.Ignores {
		return nil
	} else if r.unknown() != "" {
		t.found.add(Opaque, "", "%s", r.unknown())
	} else if v, ok := parse(payload); ok {
		t.value(v, r.Shape.root, "", false)
	} else {
		t.found.add(Mismatch, "", "reads JSON, but the payload is not JSON")
	}
	return t.found
}

func parse(data []byte) (v any, ok bool) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	ok = json.Valid(data) && decoder.Decode(&v) == nil
	return v, ok
}

type trial struct {
	reader Reader
	found  Result
}

func (t *trial) value(v any, r *node, path string, optional bool) {
	r, takesNull := t.reader.Shape.resolve(r)
	if _, isText := v.(string); r.Opaque != "" && (r.Type.name == "" || isText) {
		t.found.add(Opaque, path, "reads %s as %s, whose form is unknown", label(path), r.Opaque)
		return
	}
	stored, fits := "", false
	switch v := v.(type) {
	case nil:
		switch {
		case optional || takesNull || !t.reader.refusesNull(r, path):
		case path == "" && r.Type.name == object:
			t.absent(r, nil, path)
		default:
			t.found.add(Refused, path, "requires a value for %s, which is null", label(path))
		}
		return
	case map[string]any:
		stored = object
		fits = r.Type.name == object
		if fits {
			t.object(v, r, path)
		}
	case []any:
		stored = array
		fits = r.Type.name == array || r.Encoding != ""
		if fits {
			t.array(v, r, path)
		}
	case string:
		stored = text
		fits = textFits(v, r)
	case json.Number:
		stored = number
		fits = scalarFits(v, r.Type.name, r.Format)
	case bool:
		stored = boolean
		fits = r.Type.name == boolean
	}
	switch {
	case fits:
	case stored == number && (r.Type.name == integer || r.Type.name == number):
		t.found.add(Mismatch, path, "reads %s (%s), which holds a number that does not fit %s", label(path), r.describe(), r.Format)
	case stored == r.Type.name:
		t.found.add(Mismatch, path, "reads %s (%s), which holds a string of another form", label(path), r.describe())
	default:
		t.found.add(Mismatch, path, "reads %s (%s), which is stored as %s", label(path), r.describe(), stored)
	}
}

func (t *trial) array(items []any, r *node, path string) {
	if r.Length != nil && *r.Length != len(items) {
		t.found.add(Altered, path, "reads %s as exactly %d items, but another number is stored", label(path), *r.Length)
	}
	for _, item := range items {
		t.value(item, cmp.Or(r.Items, byteNode), path+"[]", false)
	}
}

// fieldName matches the keys that look like field names. Any other key may be data, such as an address or an id in an
// object that its writer uses as a map, and so must not appear in a finding.
var fieldName = regexp.MustCompile(`^[A-Za-z_$][A-Za-z_-]{0,39}[0-9]{0,2}$`)

func (t *trial) object(v map[string]any, r *node, path string) {
	present := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(v)) {
		if r.Values != nil {
			t.key(key, r.Keys, path)
			t.value(v[key], r.Values, join(path, "*"), false)
			continue
		}
		names := r.fieldsFor(key)
		for _, name := range names {
			if present[name] && len(names) == 1 {
				t.found.add(Altered, join(path, name), setTwice, label(join(path, name)))
			}
			present[name] = true
		}
		switch at := join(path, key); {
		case len(names) == 1:
			t.value(v[key], r.Properties[names[0]], join(path, names[0]), r.mayOmit(names[0]))
		case len(names) > 1:
			t.found.add(Opaque, at, ambiguous, label(at))
		case t.reader.RefuseUnknown:
			if !fieldName.MatchString(key) {
				at = join(path, "*")
			}
			t.found.add(Refused, at, unknownField, label(at))
		}
	}
	t.absent(r, present, path)
}

func (t *trial) key(key string, r *node, path string) {
	switch {
	case r == nil:
	case r.Opaque != "":
		t.found.add(Opaque, path, "reads %s, whose keys are %s, whose form is unknown", label(path), r.Opaque)
	case r.Quoted != "" && !scalarFits(json.Number(key), integer, r.Format), r.Quoted == "" && !textFits(key, r):
		t.found.add(Mismatch, path, "reads the keys of %s as %s, but one has another form", label(path), r.Format)
	}
}

func (t *trial) absent(r *node, present map[string]bool, path string) {
	for _, name := range r.names() {
		if at := join(path, name); !present[name] && t.reader.Shape.demands(r, name, present) {
			field, _ := t.reader.Shape.resolve(r.Properties[name])
			t.found.add(Lacking, at, "reads %s (%s), which the payload lacks", label(at), field.describe())
		}
	}
}

func textFits(s string, r *node) bool {
	var err error
	switch {
	case r.Quoted != "":
		v, ok := parse([]byte(s))
		return ok && (v == nil || scalarFits(v, r.Quoted, r.Format))
	case r.isJSONNumber():
		v, _ := parse([]byte(s))
		return v == json.Number(s)
	case r.Encoding != "":
		_, err = base64.StdEncoding.DecodeString(s)
	case r.Format == "date-time":
		err = new(time.Time).UnmarshalText([]byte(s))
	case r.Format == "uuid":
		_, err = uuid.Parse(s)
	}
	return r.Type.name == text && err == nil
}

func scalarFits(v any, typ, format string) bool {
	switch v := v.(type) {
	case bool:
		return typ == boolean
	case string:
		return typ == text
	case json.Number:
		var err error
		switch signed, bits := integerSize(format); {
		case typ == integer && signed:
			_, err = strconv.ParseInt(string(v), 10, bits)
		case typ == integer:
			_, err = strconv.ParseUint(string(v), 10, bits)
		case format == "float":
			_, err = strconv.ParseFloat(string(v), 32)
		case format == "double":
			_, err = v.Float64()
		}
		return err == nil && (typ == integer || typ == number)
	}
	return false
}
