package rawjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const mask = "…"

// AnyField stands for all fields in a list of names. No flag can hold it.
const AnyField = "\x00"

// Mask replaces the values of the named fields, at any depth and in any case, with "…". All other bytes stay as they are.
// A string that holds JSON with such a field is replaced whole. A payload that is not JSON is returned unchanged.
func Mask(payload []byte, fields []string) []byte {
	root := parse(payload)
	if root == nil {
		return payload
	}
	return root.masked(fields)
}

func (n *node) masked(fields []string) []byte {
	if n.embeds(fields) {
		return []byte(`"` + mask + `"`)
	}
	var edits []edit
	var visit func(*node)
	visit = func(parent *node) {
		for _, child := range parent.children {
			if parent.hides(child, fields) || child.embeds(fields) {
				edits = append(edits, edit{child, []byte(`"` + mask + `"`)})
			} else {
				visit(child)
			}
		}
	}
	visit(n)
	return n.with(edits)
}

// Unmask restores the original's values where an edited payload still has masks. It returns an error if a mask cannot
// be matched with certainty: the field was moved or renamed, or its array changed in length or in more than one item.
func Unmask(edited, original []byte, fields []string) ([]byte, error) {
	root := parse(edited)
	u := unmasker{fields: fields, masked: !bytes.Equal(Mask(original, fields), original)}
	if root == nil && u.masked && bytes.Contains(edited, []byte(`"`+mask+`"`)) {
		return nil, errors.New("is not valid JSON, so its hidden values cannot be restored")
	}
	if root == nil || len(fields) == 0 {
		return edited, nil
	}
	if root.kind == 0 && root.hasMask && u.masked {
		return original, nil
	}
	if err := u.visit(root, parse(original), nil); err != nil {
		return nil, err
	}
	return root.with(u.edits), nil
}

type unmasker struct {
	fields []string
	masked bool // the original payload has hidden values
	edits  []edit
}

// visit restores the masks in n. before is the corresponding value in the original, or nil.
func (u *unmasker) visit(n, before *node, path []string) error {
	if !n.hasMask {
		return nil
	}
	if before != nil && (before.kind != n.kind || n.kind == '[' && !u.aligned(n, before)) {
		before = nil
	}
	for i, child := range n.children {
		if !child.hasMask {
			continue
		}
		var was *node
		at := append(path, child.key)
		switch {
		case n.kind == '[':
			at[len(at)-1] = strconv.Itoa(i)
			if before != nil {
				was = before.children[i]
			}
		case before != nil:
			was = before.counterpart(n, i)
		}
		switch {
		case child.kind != 0:
			if err := u.visit(child, was, at); err != nil {
				return err
			}
		case was != nil && was.embeds(u.fields):
			u.edits = append(u.edits, edit{child, was.text()})
		case !n.hides(child, u.fields) && (!u.masked || was != nil && was.kind == 0 && was.hasMask): // a "…" that is the user's text, not a mask
		case was == nil || !n.hides(child, u.fields):
			return fmt.Errorf("has a hidden value at %.200s that cannot be matched to the original: enter the value, or remove the field", strings.Join(at, "."))
		default:
			u.edits = append(u.edits, edit{child, was.text()})
		}
	}
	return nil
}

// aligned reports whether an edited array's items are certainly at the same indexes as in the original.
func (u *unmasker) aligned(n, before *node) bool {
	if len(n.children) != len(before.children) {
		return false
	}
	changed := 0
	for i := 0; i < len(n.children) && len(n.children) > 1; i++ {
		if !bytes.Equal(compact(n.children[i].masked(u.fields)), compact(before.children[i].masked(u.fields))) {
			changed++
		}
	}
	return changed <= 1
}

func compact(text []byte) []byte {
	var b bytes.Buffer
	_ = json.Compact(&b, text) // cannot fail: the text was parsed before
	return b.Bytes()
}

// A node is a JSON value and its position in a payload.
type node struct {
	payload    []byte
	start, end int
	kind       json.Delim // '{' or '['; 0 for other values
	key        string     // the value's field name, if its parent is an object
	content    string     // a string's value
	hasMask    bool       // the value is a mask, or contains one
	children   []*node
}

// parse returns nil for invalid JSON. The root includes the surrounding white space.
func parse(payload []byte) *node {
	if !json.Valid(payload) { // json.Valid also limits the nesting depth
		return nil
	}
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber()
	root := parseValue(decoder, payload)
	root.start = 0
	root.end = len(payload)
	return root
}

func parseValue(d *json.Decoder, payload []byte) *node {
	n := &node{payload: payload, start: len(payload) - len(bytes.TrimLeft(payload[d.InputOffset():], " \t\r\n:,"))}
	token, _ := d.Token()
	n.hasMask = token == mask
	n.content, _ = token.(string)
	n.kind, _ = token.(json.Delim)
	if n.kind != 0 {
		for d.More() {
			var key json.Token
			if n.kind == '{' {
				key, _ = d.Token()
			}
			child := parseValue(d, payload)
			child.key, _ = key.(string)
			n.children = append(n.children, child)
			n.hasMask = n.hasMask || child.hasMask
		}
		_, _ = d.Token()
	}
	n.end = int(d.InputOffset())
	return n
}

func (n *node) text() []byte { return n.payload[n.start:n.end] }

func (n *node) hides(child *node, fields []string) bool {
	return n.kind == '{' && slices.ContainsFunc(fields, func(f string) bool { return f == AnyField || strings.EqualFold(f, child.key) })
}

// embeds reports whether n is a string that holds JSON with a hidden value.
func (n *node) embeds(fields []string) bool {
	if !strings.Contains(n.content, "{") {
		return false
	}
	return string(Mask([]byte(n.content), fields)) != n.content
}

// counterpart returns the field of n that corresponds to field i of an edited object. It returns nil unless the key
// occurs equally often in both.
func (n *node) counterpart(edited *node, i int) *node {
	named := func(object *node) []*node {
		return slices.DeleteFunc(slices.Clone(object.children), func(c *node) bool { return c.key != edited.children[i].key })
	}
	before, now := named(n), named(edited)
	if len(before) != len(now) {
		return nil
	}
	return before[slices.Index(now, edited.children[i])]
}

// An edit replaces the text of a node.
type edit struct {
	of   *node
	text []byte
}

// with returns the node's text with the edits applied. The edits must be sorted by position.
func (n *node) with(edits []edit) []byte {
	text, at := make([]byte, 0, n.end-n.start), n.start
	for _, e := range edits {
		text = append(append(text, n.payload[at:e.of.start]...), e.text...)
		at = e.of.end
	}
	return append(text, n.payload[at:n.end]...)
}
