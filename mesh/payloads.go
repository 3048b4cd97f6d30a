package mesh

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"jetmesh/internal/jsonx/jsonfields"
)

// Payloads configures how a typed handler decodes payloads. The zero
// value ignores fields that the handler's type lacks, and leaves empty the fields that the payload
// lacks: then a field that the writer renames is lost silently.
//
// An event that is refused is exhausted at once, with the field in its error. Replay it when the handler knows the
// new form. Only Upcast applies to a topic with a [Codec].
type Payloads struct {
	// RefuseUnknown refuses a payload with a field that the type lacks.
	RefuseUnknown bool
	// RequireFields refuses a payload that lacks a field of the type, unless the field's tag has omitempty or omitzero.
	// Keys match fields as in encoding/json. A field whose value is null is present, but null in place of the whole
	// payload, or of a required struct that is not a pointer, lacks that struct's fields.
	RequireFields bool
	// Upcast converts an older payload to the current form before it is decoded. It is called for every event, with the
	// value of the header named by VersionHeader, or "" if the event lacks it. The header's name is case-insensitive.
	Upcast        func(version string, payload []byte) ([]byte, error)
	VersionHeader string
}

func (p *Payloads) isZero() bool {
	return !p.RefuseUnknown && !p.RequireFields && p.Upcast == nil && p.VersionHeader == ""
}

// decode unmarshals payload by the rules in p. A nil p means plain encoding/json.
func (p *Payloads) decode(e *Event, payload []byte, into any) (err error) {
	if p == nil {
		return json.Unmarshal(payload, into)
	}
	if payload, err = p.upcast(e, payload); err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(payload))
	if p.RefuseUnknown {
		decoder.DisallowUnknownFields()
	}
	if err := decoder.Decode(into); err != nil {
		return err
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the JSON value")
	}
	if !p.RequireFields {
		return nil
	}
	field, err := jsonfields.Missing(reflect.TypeOf(into).Elem(), payload)
	if field != "" {
		return fmt.Errorf("field %s is missing", field)
	}
	return err
}

// upcast returns payload in its current form. p may be nil.
func (p *Payloads) upcast(e *Event, payload []byte) ([]byte, error) {
	if p == nil || p.Upcast == nil {
		return payload, nil
	}
	version := p.version(e)
	payload, err := p.Upcast(version, payload)
	if err != nil {
		return nil, fmt.Errorf("upcast from version %q: %w", version, err)
	}
	return payload, nil
}

func (p *Payloads) version(e *Event) string {
	if version, exact := e.Headers[p.VersionHeader]; exact {
		return version
	}
	for name, version := range e.Headers {
		if strings.EqualFold(name, p.VersionHeader) {
			return version
		}
	}
	return ""
}
