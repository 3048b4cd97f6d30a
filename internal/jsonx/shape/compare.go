package shape

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// Compare returns every reason why r may fail to read the payloads that w writes.
func Compare(w Writer, r Reader) Result { return compare(w, r, "is not written").found }

// CompareChange is [Compare] for a writer that changes from before to after. It leaves out the breaks that before
// already causes, such as a field that r reads although no writer has added it yet. If before is not known, pass the
// zero value.
func CompareChange(before, after Writer, r Reader) Result {
	const absent = "would no longer be written"
	old := compare(before, r, absent).found
	return slices.DeleteFunc(compare(after, r, absent).found, func(f Finding) bool {
		return f.Verdict == Breaks && slices.Contains(old, f)
	})
}

// Uses returns the paths of the writer's fields that r reads.
func (r Reader) Uses(w Writer) []string { return compare(w, r, "").used }

type comparison struct {
	writer Shape
	reader Reader
	absent string // ends the reason for a missing field
	seen   map[[2]*node]bool
	found  Result
	used   []string
}

func compare(w Writer, r Reader, absent string) *comparison {
	c := &comparison{writer: w.Shape, reader: r, absent: absent, seen: map[[2]*node]bool{}}
	switch reads, written := r.encoding(), w.encoding(); {
	case r.Ignores:
	case reads != "" && written != "" && reads != written:
		c.found.add(Mismatch, "", "reads %s, but %s is written", reads, written)
	case r.unknown() != "":
		c.found.add(Opaque, "", "%s", r.unknown())
	case w.Unknown != "" || w.Shape.IsZero():
		c.found.add(Opaque, "", "has a writer that %s", cmp.Or(w.Unknown, noShape))
	default:
		c.value(w.Shape.root, r.Shape.root, "", false)
	}
	return c
}

// encoding returns "JSON", another media type, or "" if that is unknown.
func (r Reader) encoding() string {
	return encodingOf(r.ContentType, r.Unknown == "" && !r.Shape.IsZero())
}

func (w Writer) encoding() string { return encodingOf(w.ContentType, !w.Shape.IsZero()) }

func encodingOf(contentType string, shaped bool) string {
	media, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	media = strings.TrimSpace(media)
	switch {
	case shaped || media == "application/json" || strings.HasSuffix(media, "+json"):
		return "JSON"
	case media == "application/octet-stream": // the content type of mesh.Raw, whose events may each have another one
		return ""
	}
	return media
}

// value compares two nodes. optional says that the reader's field may be null.
func (c *comparison) value(w, r *node, path string, optional bool) {
	w, writesNull := c.writer.resolve(w)
	r, takesNull := c.reader.Shape.resolve(r)
	fromMap := w.Values != nil // a nil map is no worse than an empty one, and its keys are unknown anyway
	if writesNull && !fromMap && !optional && !takesNull && c.reader.refusesNull(r, path) {
		c.found.add(Refused, path, "requires a value for %s, which may be null", label(path))
	}
	if c.seen[[2]*node{w, r}] {
		return
	}
	c.seen[[2]*node{w, r}] = true
	// A text marshaler is opaque, but is known to be a string. So a mismatch with another JSON type is a certain break.
	unclear := w.Type.name == "" || r.Type.name == "" || w.Type.name == text && (r.Type.name == text || r.isJSONNumber())
	switch {
	case r.Opaque != "" && unclear:
		c.found.add(Opaque, path, "reads %s as %s, whose form is unknown", label(path), r.Opaque)
	case w.Opaque != "" && unclear:
		c.found.add(Opaque, path, "reads %s, which is written from %s, whose form is unknown", label(path), w.Opaque)
	case w.Type.name == object && r.Type.name == object:
		c.object(w, r, path)
	case w.Type.name == array && r.Type.name == array:
		if r.Length != nil && (w.Length == nil || *w.Length != *r.Length) {
			c.found.add(Altered, path, "reads %s as exactly %d items, but another number may be written", label(path), *r.Length)
		}
		c.items(w, r.Items, path)
	case w.Type.name == array && r.Encoding != "":
		c.items(w, byteNode, path)
	default:
		if kind := scalarFault(w, r); kind != "" {
			reads, written := r.describe(), w.describe()
			if reads == written {
				reads = cmp.Or(r.Format, reads)
				written = cmp.Or(w.Format, written)
			}
			c.found.add(kind, path, "reads %s (%s), which is written as %s", label(path), reads, written)
		}
	}
}

// byteNode is an item of a []byte, which also decodes from an array of numbers.
var byteNode = &node{Type: types{name: integer}, Format: "uint8"}

func (c *comparison) items(w, item *node, path string) {
	if w.Length == nil || *w.Length > 0 {
		c.value(w.Items, item, path+"[]", false)
	}
}

func (c *comparison) object(w, r *node, path string) {
	switch {
	case w.Values != nil && r.Values != nil:
		c.keys(w.Keys, r.Keys, path)
		c.value(w.Values, r.Values, join(path, "*"), false)
	case r.Values != nil:
		c.found.add(Opaque, path, "reads %s as a map, so the fields that it uses are unknown", label(path))
		for _, name := range w.names() {
			c.value(w.Properties[name], r.Values, join(path, name), false)
		}
	case w.Values != nil:
		c.found.add(Opaque, path, "reads %s, which is written from a map, whose keys are unknown", label(path))
	default:
		c.fields(w, r, path)
	}
}

func (c *comparison) keys(w, r *node, path string) {
	anyKey := &node{Type: types{name: text}}
	w = cmp.Or(w, anyKey)
	r = cmp.Or(r, anyKey)
	switch {
	case w.Opaque != "" || r.Opaque != "":
		c.found.add(Opaque, path, "reads %s, whose keys are %s, whose form is unknown", label(path), cmp.Or(r.Opaque, w.Opaque))
	case scalarFault(w, r) != "":
		c.found.add(Mismatch, path, "reads the keys of %s as %s, but they are written as %s",
			label(path), cmp.Or(r.Format, text), cmp.Or(w.Format, text))
	}
}

func (c *comparison) fields(w, r *node, path string) {
	written, always := map[string]bool{}, map[string]bool{}
	for _, key := range w.names() {
		names := r.fieldsFor(key)
		for _, name := range names {
			if written[name] && len(names) == 1 {
				c.found.add(Altered, join(path, name), setTwice, label(join(path, name)))
			}
			written[name] = true
			always[name] = always[name] || w.requires(key)
		}
		switch at := join(path, key); {
		case len(names) == 1:
			c.used = append(c.used, at)
			c.value(w.Properties[key], r.Properties[names[0]], at, r.mayOmit(names[0]))
		case len(names) > 1:
			c.found.add(Opaque, at, ambiguous, label(at))
		case c.reader.RefuseUnknown:
			c.found.add(Refused, at, unknownField, label(at))
		}
	}
	for _, name := range r.names() {
		field, _ := c.reader.Shape.resolve(r.Properties[name])
		switch at, required := join(path, name), c.reader.Shape.demands(r, name, written); {
		case !written[name] && required:
			c.found.add(Lacking, at, "reads %s (%s), which %s", label(at), field.describe(), c.absent)
		case !written[name]:
			c.found.add(Missing, at, "reads %s (%s), which %s", label(at), field.describe(), c.absent)
		case !always[name] && c.reader.Shape.demands(r, name, always):
			c.found.add(Refused, at, "requires %s (%s), which may be omitted", label(at), field.describe())
		}
	}
}

const (
	ambiguous    = "has several fields that differ from %s only in letter case"
	setTwice     = "reads %s from several fields that differ only in letter case"
	unknownField = "refuses unknown fields, and does not know %s"
)

// refusesNull reports whether null is refused as the value of the resolved node n: n has required fields, or is a scalar
// but no item of a list or map.
func (r Reader) refusesNull(n *node, path string) bool {
	if n.isScalar() && !strings.HasSuffix(path, "[]") && !strings.HasSuffix(path, "*") {
		return true
	}
	for range 8 { // arrays of arrays
		if n.Length == nil || *n.Length == 0 {
			break
		}
		var null bool
		n, null = r.Shape.resolve(n.Items)
		if null {
			return false
		}
	}
	return slices.ContainsFunc(n.Required, func(name string) bool { return r.Shape.demands(n, name, nil) })
}

// isScalar reports whether n is a number, a bool or a string that has no decoder of its own.
func (n *node) isScalar() bool {
	switch n.Type.name {
	case integer, number, boolean:
		return true
	}
	return n.Quoted != "" || n.Type.name == text && n.Format == "" && n.Opaque == "" && n.Encoding == ""
}

// isJSONNumber reports whether n is a json.Number, which also decodes from a string that holds a number.
func (n *node) isJSONNumber() bool { return n.Type.name == number && n.Format == "" }

// scalarFault returns the kind of finding that arises when r decodes the values of w. It returns "" if r decodes every
// value unchanged.
func scalarFault(w, r *node) Kind {
	wType, rType := w.Type.name, r.Type.name
	if w.Quoted != "" && (r.Quoted != "" || r.isJSONNumber()) {
		wType = w.Quoted
		rType = cmp.Or(r.Quoted, number)
	} else if r.Quoted != "" {
		return Mismatch
	}
	fits := false
	switch {
	case rType == text && wType == text && r.Format == "" && r.Encoding == "":
		if w.Encoding != "" || w.Quoted == text && r.Quoted == "" {
			return Altered
		}
		fits = true
	case rType == text:
		fits = wType == text && w.Format == r.Format && w.Encoding == r.Encoding && w.Quoted == ""
	case rType == boolean:
		fits = wType == boolean
	case rType == number:
		fits = wType == integer || wType == number && (r.Format != "float" || w.Format == "float")
	case rType == integer && wType == integer:
		wSigned, wBits := integerSize(w.Format)
		rSigned, rBits := integerSize(r.Format)
		fits = wSigned == rSigned && wBits <= rBits || rSigned && wBits < rBits
	}
	if !fits {
		return Mismatch
	}
	return ""
}

func integerSize(format string) (signed bool, bits int) {
	format, unsigned := strings.CutPrefix(format, "u")
	bits, _ = strconv.Atoi(strings.TrimPrefix(format, "int"))
	return !unsigned, cmp.Or(bits, 64)
}
