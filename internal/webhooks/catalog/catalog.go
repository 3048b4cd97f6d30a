package catalog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"jetmesh/internal/engine"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// A Type describes the events of one type.
type Type struct {
	Name        string          `json:"name"`
	Description string          `json:"description"`       // what the event means, in Markdown
	Schema      json.RawMessage `json:"schema,omitempty"`  // JSON Schema of the payload, without external references; draft 7 by default
	Example     json.RawMessage `json:"example,omitempty"` // an example payload; it must match Schema
	Deprecated  bool            `json:"deprecated,omitempty"`
}

// ErrNotFound means that the catalog has no type with that name.
var ErrNotFound = errors.New("webhook: the catalogue has no such event type")

const (
	keyPrefix    = hookstream.CatalogPrefix
	maxTypeBytes = 60 << 10
)

var typeName = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)

// Validate returns a [mesh.FieldError] for a type that cannot be stored.
func (t Type) Validate() error {
	wrong := func(field, format string, args ...any) error {
		return &mesh.FieldError{Field: field, Reason: strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " ")}
	}
	switch data, err := json.Marshal(t); {
	case len(t.Name) > 128 || !typeName.MatchString(t.Name):
		return wrong("name", "must be an event type like order.created, not %.80q", t.Name)
	case t.Description == "":
		return wrong("description", "of %s is missing", t.Name)
	case err != nil || len(data) > maxTypeBytes:
		return wrong("schema", "and example of %s must be JSON of at most 60 KiB", t.Name)
	case len(t.Schema) == 0:
		return nil
	}
	const id = "urn:jetmesh:schema"
	compiler := jsonschema.NewCompiler()
	compiler.DefaultDraft(jsonschema.Draft7)
	compiler.UseLoader(jsonschema.SchemeURLLoader{}) // an empty loader, so that a $ref cannot read a file or a URL
	var schema *jsonschema.Schema
	err := compiler.AddResource(id, decodeValidJSON(t.Schema))
	if err == nil {
		schema, err = compiler.Compile(id)
	}
	if err != nil {
		return wrong("schema", "of %s is not a self-contained JSON Schema: %.400s", t.Name, err)
	}
	if len(t.Example) > 0 {
		if err := schema.Validate(decodeValidJSON(t.Example)); err != nil {
			return wrong("example", "of %s does not match its schema: %.400s", t.Name, err)
		}
	}
	return nil
}

// decodeValidJSON decodes JSON that is already known to be valid.
func decodeValidJSON(data []byte) any {
	v, _ := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	return v
}

// A Catalog stores event types in the KV bucket mesh-webhooks. Every tenant may receive its own events of these types.
// Changing it needs a connection with the admin role.
type Catalog struct{ documents engine.Documents }

// New returns the catalog of a mesh.
func New(m *mesh.Mesh) Catalog {
	return Catalog{engine.Documents{Mesh: m, Bucket: m.Names.WebhooksBucket()}}
}

// Put adds a type, or replaces the type with the same name.
func (c Catalog) Put(ctx context.Context, t Type) error {
	if err := t.Validate(); err != nil {
		return err
	}
	data, _ := json.Marshal(t) // cannot fail: Validate has already marshalled the type
	old, revision, _, err := c.documents.Get(ctx, keyPrefix+t.Name)
	if err == nil && !bytes.Equal(old, data) {
		_, err = c.documents.Put(ctx, keyPrefix+t.Name, data, revision, 0)
	}
	return err
}

// Remove deletes a type and returns it, or [ErrNotFound].
func (c Catalog) Remove(ctx context.Context, name string) (t Type, err error) {
	if !typeName.MatchString(name) {
		return t, ErrNotFound
	}
	data, revision, found, err := c.documents.Get(ctx, keyPrefix+name)
	if err != nil {
		return t, err
	}
	if !found {
		return t, ErrNotFound
	}
	_ = json.Unmarshal(data, &t) // ignore the error, so that a corrupt entry can be removed
	_, err = c.documents.Put(ctx, keyPrefix+name, nil, revision, 0)
	return t, err
}

// List returns all types, sorted by name.
func (c Catalog) List(ctx context.Context) (list []Type, err error) {
	var broken error
	err = c.documents.All(ctx, keyPrefix+">", func(key string, data []byte, _ uint64) {
		var t Type
		if err := json.Unmarshal(data, &t); err != nil {
			broken = fmt.Errorf("webhook: decode event %s: %w", key, err)
			return
		}
		list = append(list, t)
	})
	slices.SortFunc(list, func(a, b Type) int { return strings.Compare(a.Name, b.Name) })
	return list, errors.Join(err, broken)
}
