package redact

import (
	"reflect"
	"regexp"
	"slices"
	"sync"

	"jetmesh/admin/internal/rawjson"
)

// unknownNote ends a text that [Unknown] has cut, so that the reader can look up the remedy.
const unknownNote = " (cut because an outbox's hidden fields are unknown)"

// A List hides the values of some fields. A nil List hides nothing. Its methods are safe for concurrent use.
type List struct {
	fields []string
	hider  func() TextHider
	search func() *regexp.Regexp
}

// Unknown stands for a list that cannot be had. It hides all that any list could.
var Unknown = NewList([]string{rawjson.AnyField})

// NewList returns the list of the named fields, or nil if there are none.
func NewList(fields []string) *List {
	if len(fields) == 0 {
		return nil
	}
	return &List{
		fields: fields,
		hider:  sync.OnceValue(func() TextHider { return NewTextHider(fields) }),
		search: sync.OnceValue(func() *regexp.Regexp {
			return regexp.MustCompile(`(?s)` + NamePattern(fields) + `(?:` + Separator + `.|` + valueNearby + `)`)
		}),
	}
}

// Fields returns the names of the hidden fields. named is false if the list hides every field.
func (l *List) Fields() (names []string, named bool) {
	if l == nil {
		return nil, true
	}
	return l.fields, !hidesAny(l.fields)
}

// Hide masks the values in a record's payloads, headers and texts. record is a pointer or a slice.
func (l *List) Hide(record any) {
	if l != nil {
		v := reflect.ValueOf(record)
		Payloads(v, l.fields)
		l.hider().Response(v)
	}
}

// Text masks the values that a text quotes.
func (l *List) Text(text string) string {
	if l == nil {
		return text
	}
	return l.hider().text(text)
}

// Search returns a pattern for the start of a hidden value in a lower-case text, or nil. A search ignores the text from
// there on, because its results would reveal the value letter by letter.
func (l *List) Search() *regexp.Regexp {
	if l == nil {
		return nil
	}
	return l.search()
}

// Lists holds the list of each outbox of a mesh. The zero value hides nothing.
type Lists struct {
	BySource map[string]*List
	// All is for records that do not name their outbox, such as commands and webhook deliveries.
	All *List
}

// Of returns the list for the events of an outbox. In a mesh where no server hides a field, an outbox needs no list.
func (l Lists) Of(source string) *List {
	if source == "" || l.BySource == nil || l.All == nil {
		return l.All
	}
	if list, known := l.BySource[source]; known {
		return list
	}
	return Unknown
}

func hidesAny(fields []string) bool { return slices.Contains(fields, rawjson.AnyField) }
