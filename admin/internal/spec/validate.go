package spec

import (
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/text/clip"
	"jetmesh/internal/text/input"
)

// fieldErrors collects a request's validation errors.
type fieldErrors struct {
	fields      [][2]string // pairs of field name and reason
	onlyUnknown bool        // every error is an unknown field
}

func (c *fieldErrors) add(field, format string, args ...any) {
	c.fields = append(c.fields, [2]string{field, fmt.Sprintf(format, args...)})
	c.onlyUnknown = false
}

func (c *fieldErrors) addUnknown(field string) {
	c.onlyUnknown = len(c.fields) == 0 || c.onlyUnknown
	c.fields = append(c.fields, [2]string{field, "is unknown"})
}

func (c *fieldErrors) merge(more *fieldErrors) {
	c.onlyUnknown = more.onlyUnknown && (len(c.fields) == 0 || c.onlyUnknown)
	c.fields = append(c.fields, more.fields...)
}

// maxFieldErrors limits the size of an error response, and the work of building it.
const maxFieldErrors = 50

func (c *fieldErrors) full() bool { return len(c.fields) >= maxFieldErrors }

func (c *fieldErrors) problem() *problem.Problem {
	if len(c.fields) == 0 {
		return nil
	}
	code := problem.CodeInvalid
	if c.onlyUnknown {
		code = problem.CodeUnknownField
	}
	p := problem.New(422, code, clip.Text(c.fields[0][0], 200)+" "+c.fields[0][1])
	for _, f := range c.fields[:min(len(c.fields), maxFieldErrors)] {
		p.WithField(clip.Text(f[0], 200), f[1])
	}
	return p
}

// A Request holds the parts of an HTTP request that are validated.
type Request struct {
	Path            map[string]string // still percent-encoded
	Query           string
	Headers         func(name string) []string
	Body            []byte
	ContentType     string
	ContentEncoding string
}

// Validate checks a request against the operation's parameters and body schema. It returns nil if the request is valid.
func (o *Operation) Validate(r Request) *problem.Problem {
	var c fieldErrors
	query, err := url.ParseQuery(r.Query)
	if err != nil {
		return problem.New(422, problem.CodeInvalid, "the query cannot be read: percent-encode its values").WithField("query", "cannot be read")
	}
	for name := range query {
		if !slices.ContainsFunc(o.parameters, func(p parameter) bool { return p.in == "query" && p.name == name }) {
			c.addUnknown(name)
		}
	}
	takesIfMatch := false
	for _, p := range o.parameters {
		var values []string
		switch p.in {
		case "path":
			value, err := url.PathUnescape(r.Path[p.name])
			if err != nil {
				c.add(p.name, "cannot be read: percent-encode it")
				continue
			}
			values = []string{value}
		case "query":
			values = query[p.name]
		case "header":
			values = r.Headers(p.name)
			takesIfMatch = takesIfMatch || p.name == "If-Match"
		}
		p.check(&c, values)
	}
	if !takesIfMatch && len(r.Headers("If-Match")) > 0 {
		c.add("If-Match", "is not for this operation, whose records have no ETag")
	}
	if p := o.checkBody(&c, r); p != nil {
		return p
	}
	return c.problem()
}

func (p parameter) check(c *fieldErrors, values []string) {
	switch {
	case len(values) == 0 && p.required:
		c.add(p.name, "is missing")
		return
	case len(values) == 0:
		return
	case len(values) > 1 && !p.repeatable:
		c.add(p.name, "is given %d times", len(values))
		return
	case p.schema.MaxItems != nil && len(values) > *p.schema.MaxItems:
		c.add(p.name, "must have at most %d items", *p.schema.MaxItems)
		return
	}
	list := make([]any, len(values))
	for i, text := range values {
		if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
			c.add(p.name, "is not valid UTF-8 or holds NUL")
			return
		}
		var wrong string
		list[i], wrong = p.value(text)
		if wrong != "" {
			c.add(p.name, "%s", wrong)
			return
		}
	}
	if p.repeatable {
		c.validate(p.schema, list, p.name)
	} else {
		c.validate(p.schema, list[0], p.name)
	}
}

// value parses text. If it is invalid, wrong describes the expected form.
func (p parameter) value(text string) (value any, wrong string) {
	switch {
	case p.kind == "integer" && !wholeNumber.MatchString(text):
		return nil, "must be a whole number"
	case p.kind == "integer":
		return json.Number(text), ""
	case p.kind == "boolean" && text != "true" && text != "false":
		return nil, "must be true or false"
	case p.kind == "boolean":
		return text == "true", ""
	}
	return text, ""
}

func (o *Operation) checkBody(c *fieldErrors, r Request) *problem.Problem {
	switch {
	case o.Body == nil && len(r.Body) > 0:
		return problem.New(422, problem.CodeInvalid, "this operation takes no body").WithField("body", "must be empty")
	case o.Body == nil:
		return nil
	case len(r.Body) == 0 && o.bodyRequired:
		return problem.New(422, problem.CodeInvalid, "the body is missing: it must be a JSON object").WithField("body", "is missing")
	case len(r.Body) == 0:
		return nil
	}
	media, params, err := mime.ParseMediaType(r.ContentType)
	if err != nil || media != render.MediaTypeJSON || len(params) > 1 || len(params) == 1 && !strings.EqualFold(params["charset"], "utf-8") {
		return problem.New(415, problem.CodeMediaType, "the body must be application/json")
	}
	if r.ContentEncoding != "" && !strings.EqualFold(r.ContentEncoding, "identity") {
		return problem.New(415, problem.CodeMediaType, "the body must not be compressed")
	}
	if !utf8.Valid(r.Body) {
		return problem.New(422, problem.CodeInvalid, "the body is not valid UTF-8: "+input.CheckJSON(r.Body).Error()).WithField("body", "is not valid UTF-8")
	}
	if value, ok := decodeStrictly(c, r.Body, o.Body, o.RawFields); ok {
		c.validate(o.Body, value, "")
	}
	return nil
}

// validate checks a value against its schema, and collects the errors. at is the value's field name, or "" for the
// body.
func (c *fieldErrors) validate(schema *jsonschema.Schema, value any, at string) {
	wrong := (*jsonschema.ValidationError)(nil)
	if err := schema.Validate(value); !errors.As(err, &wrong) {
		return
	}
	c.explain(wrong, at)
}

func (c *fieldErrors) explain(e *jsonschema.ValidationError, at string) {
	field := func(more ...string) string {
		parts := append(slices.Clone(e.InstanceLocation), more...)
		if at != "" {
			parts = append([]string{at}, parts...)
		}
		if len(parts) == 0 {
			return "body"
		}
		return strings.Join(parts, ".")
	}
	switch k := e.ErrorKind.(type) {
	case *kind.AdditionalProperties:
		for _, name := range k.Properties {
			c.addUnknown(field(name))
		}
	case *kind.Required:
		for _, name := range k.Missing {
			c.add(field(name), "is missing")
		}
	case *kind.Not:
		c.add(field(), "must not hold both %s", "a list of ids and a filter")
	case *kind.Schema, *kind.Group, *kind.Reference, *kind.AllOf:
		for _, cause := range e.Causes {
			c.explain(cause, at)
		}
	default:
		c.add(field(), "%s", ruleOf(k))
	}
}

// ParameterJSON returns a valid request's path, query and header parameters as one JSON object.
func (o *Operation) ParameterJSON(path map[string]string, rawQuery string, header func(name string) string) ([]byte, error) {
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return nil, err
	}
	given := map[string]any{}
	for _, p := range o.parameters {
		var text string
		switch p.in {
		case "path":
			if text, err = url.PathUnescape(path[p.name]); err != nil {
				return nil, err
			}
		case "query":
			text = canonicalText(p.name, p.schema, query.Get(p.name))
		case "header":
			text = header(p.name)
		}
		switch {
		case p.repeatable && len(query[p.name]) > 0:
			given[p.name] = query[p.name] // repeatable parameters are lists of strings
		case text != "":
			given[p.name], _ = p.value(text) // Validate has checked the text
		}
	}
	return json.Marshal(given)
}
