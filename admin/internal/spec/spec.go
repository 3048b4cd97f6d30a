package spec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v4"

	"jetmesh/admin/internal/render"
)

// A Spec is the parsed openapi.yaml: each operation's permission and request schemas.
type Spec struct {
	JSON       []byte // the document as GET /openapi.json serves it
	Operations []*Operation
}

// An Operation is one HTTP method on one path.
type Operation struct {
	ID, Method, Path string
	segments         []string // Path split at "/"; a {parameter} matches any segment
	Permission       string
	OpenToCreator    bool     // on its own job, a token may call this operation without the permission
	Scoped           bool     // the handler obeys a permission that is limited to subscribers
	ReadOnly         bool     // a GET, or a POST that only asks: it is not audited, and may be repeated
	SuccessStatuses  []string // the operation's 2xx statuses
	parameters       []parameter
	Body             *jsonschema.Schema // nil if the operation takes no body
	bodyRequired     bool
	RawFields        []string // body fields that hold arbitrary JSON, which is kept unchanged
}

type parameter struct {
	name, in   string // in is "path", "query" or "header"
	required   bool
	repeatable bool   // the parameter may be given several times
	kind       string // type of each value: "string", "integer" or "boolean"
	schema     *jsonschema.Schema
}

// These types decode the parts of openapi.yaml that the server needs.
type (
	openapiDoc struct {
		Paths map[string]map[string]openapiOperation `json:"paths"`
	}
	openapiOperation struct {
		OperationID string `json:"operationId"`
		Permission  string `json:"x-permission"`
		Own         bool   `json:"x-own"`
		Scoped      bool   `json:"x-scoped"`
		ReadOnly    bool   `json:"x-read-only"`
		Parameters  []struct {
			Ref string `json:"$ref"`
		} `json:"parameters"`
		Responses   map[string]any `json:"responses"`
		RequestBody *struct {
			Required bool `json:"required"`
			Content  map[string]struct {
				Schema struct {
					Ref string `json:"$ref"`
				} `json:"schema"`
			} `json:"content"`
		} `json:"requestBody"`
	}
)

// AnyToken is the permission of operations that every token may call.
const AnyToken = "any"

const specURL = "mem:///openapi.json"

// Load parses the text of openapi.yaml, and compiles its schemas.
func Load(document []byte) (*Spec, error) {
	var tree any
	if err := yaml.Unmarshal(document, &tree); err != nil {
		return nil, fmt.Errorf("admin: read openapi.yaml: %w", err)
	}
	addOutboxParameter(tree)
	text, err := json.Marshal(tree)
	if err != nil {
		return nil, fmt.Errorf("admin: read openapi.yaml: %w", err)
	}
	var doc openapiDoc
	if err := json.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("admin: read openapi.yaml: %w", err)
	}
	root, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("admin: read openapi.yaml: %w", err)
	}
	compiler := newCompiler()
	if err := compiler.AddResource(specURL, root); err != nil {
		return nil, fmt.Errorf("admin: read openapi.yaml: %w", err)
	}
	s := &Spec{JSON: text}
	for path, methods := range doc.Paths {
		for method, o := range methods {
			op := &Operation{ID: o.OperationID, Method: strings.ToUpper(method), Path: path, segments: strings.Split(path, "/"), Permission: o.Permission, OpenToCreator: o.Own}
			op.Scoped = o.Scoped
			op.ReadOnly = o.ReadOnly || method == "get"
			if op.ID == "" || op.Permission == "" {
				return nil, fmt.Errorf("admin: openapi.yaml: %s %s lacks operationId or x-permission", method, path)
			}
			for status := range o.Responses {
				if strings.HasPrefix(status, "2") {
					op.SuccessStatuses = append(op.SuccessStatuses, status)
				}
			}
			for _, ref := range o.Parameters {
				p, err := readParameter(compiler, root, ref.Ref)
				if err != nil {
					return nil, err
				}
				op.parameters = append(op.parameters, p)
			}
			if o.RequestBody != nil {
				ref := o.RequestBody.Content[render.MediaTypeJSON].Schema.Ref
				if op.Body, err = compiler.Compile(specURL + ref); err != nil {
					return nil, fmt.Errorf("admin: openapi.yaml: body of %s: %w", op.ID, err)
				}
				op.bodyRequired = o.RequestBody.Required
				for name, field := range op.Body.Properties {
					if field.Types == nil && field.Ref == nil {
						op.RawFields = append(op.RawFields, name)
					}
				}
			}
			s.Operations = append(s.Operations, op)
		}
	}
	// Literal path segments take precedence over parameters.
	slices.SortFunc(s.Operations, func(a, b *Operation) int {
		if n := strings.Count(a.Path, "{") - strings.Count(b.Path, "{"); n != 0 {
			return n
		}
		return strings.Compare(a.Path+a.Method, b.Path+b.Method)
	})
	return s, nil
}

// OutboxParameter names the outbox that runs an operation.
const OutboxParameter = "outbox"

// addOutboxParameter gives every operation the parameter outbox, except those of the session, whose cookie belongs to
// one server. The file does not repeat it, so that the generated parameter types do not have it.
func addOutboxParameter(tree any) {
	root, _ := tree.(map[string]any)
	paths, _ := root["paths"].(map[string]any)
	for path, item := range paths {
		methods, _ := item.(map[string]any)
		for _, method := range methods {
			if op, ok := method.(map[string]any); ok && !strings.HasSuffix(path, "/session") {
				parameters, _ := op["parameters"].([]any)
				op["parameters"] = append(parameters, map[string]any{"$ref": "#/components/parameters/InOutbox"})
			}
		}
	}
}

// newCompiler returns a schema compiler that validates formats and loads no external schemas.
func newCompiler() *jsonschema.Compiler {
	c := jsonschema.NewCompiler()
	c.UseLoader(jsonschema.SchemeURLLoader{}) // an empty loader, so remote $refs fail
	c.DefaultDraft(jsonschema.Draft2020)
	c.AssertFormat()
	c.RegisterFormat(&jsonschema.Format{Name: "date-time", Validate: checkTime})
	return c
}

func readParameter(compiler *jsonschema.Compiler, root any, ref string) (p parameter, err error) {
	name, ok := strings.CutPrefix(ref, "#/components/parameters/")
	components, _ := root.(map[string]any)["components"].(map[string]any)
	all, _ := components["parameters"].(map[string]any)
	raw, found := all[name].(map[string]any)
	if !ok || !found {
		return p, fmt.Errorf("admin: openapi.yaml: there is no parameter %q", ref)
	}
	p.name, _ = raw["name"].(string)
	p.in, _ = raw["in"].(string)
	p.required, _ = raw["required"].(bool)
	if p.schema, err = compiler.Compile(specURL + ref + "/schema"); err != nil {
		return p, fmt.Errorf("admin: openapi.yaml: parameter %s: %w", name, err)
	}
	value := p.schema
	p.repeatable = typeOf(value) == "array"
	if p.repeatable {
		value = value.Items2020
	}
	p.kind = typeOf(value)
	return p, nil
}

// typeOf returns the type of a parameter's schema, "string" by default.
func typeOf(schema *jsonschema.Schema) string {
	for schema.Ref != nil {
		schema = schema.Ref
	}
	if schema.Types == nil {
		return "string"
	}
	return schema.Types.ToStrings()[0]
}

// Match returns a request's operation and path parameters. If no operation matches, it returns the methods that the
// path allows, or none if the path is unknown.
func (s *Spec) Match(method, path string) (op *Operation, values map[string]string, methods []string) {
	segments := strings.Split(path, "/")
	var at string // the first path that matches; operations of other matching paths are ignored
	for _, o := range s.Operations {
		found, ok := o.match(segments)
		if !ok || at != "" && o.Path != at {
			continue
		}
		at = o.Path
		if o.Method == method {
			return o, found, nil
		}
		methods = append(methods, o.Method)
	}
	slices.Sort(methods)
	return nil, nil, methods
}

func (o *Operation) match(segments []string) (values map[string]string, ok bool) {
	if len(segments) != len(o.segments) {
		return nil, false
	}
	for i, want := range o.segments {
		if strings.HasPrefix(want, "{") && segments[i] != "" {
			if values == nil {
				values = map[string]string{}
			}
			values[strings.Trim(want, "{}")] = segments[i]
		} else if want != segments[i] {
			return nil, false
		}
	}
	return values, true
}

var wholeNumber = regexp.MustCompile(`^-?(0|[1-9][0-9]{0,17})$`)
