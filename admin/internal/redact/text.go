package redact

import (
	"encoding/json"
	"reflect"
	"regexp"
	"strings"
)

const hiddenValue = "…"

// quotingField matches the names of response fields that may quote a payload: a receiver's response, a handler's error,
// and texts built from them.
var quotingField = regexp.MustCompile(`(Answer|Cause|EnabledReason|Error|Location|Message|Sample|Summary|Text)$`)

// A TextHider masks the values of hidden fields in free text. Such text is often truncated, escaped twice or not JSON
// at all, so the hider looks for a field's name in quotes or before a separator. If no plain JSON value follows, it
// drops the rest of the text.
type TextHider struct {
	name *regexp.Regexp
	note string // follows a text that was cut
}

// Separator is a regular expression for the characters between a field's name and its value. It is also valid in
// Postgres. It matches \* because a failure group's pattern turns an escaped quote into that.
const Separator = `((?: ?\\*["'“‘` + "`" + `]|\\+[*]|\\+u002[27]|&quot;|&#3[49];|&#x2[27];|%2[27])(?: ?: ?)?| ?[:=>]|%3[ad])`

// valueNearby matches what follows a field's name if its value comes without a separator: the rest of Postgres's
// "Key (a, b)=(", or a word with a digit. It is also valid in Postgres.
const valueNearby = `((?:[,)][^=]*)?\)=\(| [^ ]*[0-9])`

// NamePattern returns a regular expression that matches any of the field names in lower case.
func NamePattern(fields []string) string {
	if hidesAny(fields) {
		return `.*?`
	}
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = regexp.QuoteMeta(strings.ToLower(f))
	}
	return `(?:` + strings.Join(names, "|") + `)`
}

// NewTextHider returns a hider for the named fields. It ignores their case.
func NewTextHider(fields []string) TextHider {
	const before = `(?:^|[^\pL\pN_]|%[0-9a-f]{2}|\\u[0-9a-f]{4}|\\[nt])`
	h := TextHider{name: regexp.MustCompile(`(?i)` + before + NamePattern(fields) + `(?:` + Separator + `|` + valueNearby + `)`)}
	if hidesAny(fields) {
		h.note = unknownNote
	}
	return h
}

func (h TextHider) text(text string) string {
	var shown strings.Builder
	for {
		at := h.name.FindStringSubmatchIndex(text)
		if at != nil && at[4] >= 0 { // valueNearby may have matched a part of a value
			return shown.String() + text[:at[4]] + hiddenValue + h.note
		}
		if at == nil || at[1] == len(text) {
			return shown.String() + text
		}
		shown.WriteString(text[:at[1]])
		after, rest := text[at[2]:at[3]], text[at[1]:]
		value := json.NewDecoder(strings.NewReader(rest))
		if strings.ReplaceAll(after, " ", "") != `":` || value.Decode(new(json.RawMessage)) != nil {
			return shown.String() + hiddenValue + h.note
		}
		text = rest[value.InputOffset():]
		if strings.IndexAny(strings.TrimSpace(text), ",}") != 0 {
			return shown.String() + hiddenValue + h.note
		}
		shown.WriteString(`"` + hiddenValue + `"`)
	}
}

// Response masks hidden values in every field of a response that matches quotingField, at any depth.
func (h TextHider) Response(v reflect.Value) {
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		h.Response(v.Elem())
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			h.Response(v.Index(i))
		}
	case v.Kind() == reflect.Struct && v.Type().PkgPath() != "time":
		for i := range v.NumField() {
			f := v.Field(i)
			if f.Kind() != reflect.String {
				h.Response(f)
			} else if f.CanSet() && f.Len() > 0 && quotingField.MatchString(v.Type().Field(i).Name) {
				if shown := h.text(f.String()); shown != f.String() {
					f.SetString(shown)
				}
			}
		}
	}
}
