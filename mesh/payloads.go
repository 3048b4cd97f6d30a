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

// Payloads adds rules to the decoding of a typed handler's payloads; [Handle] has those that always apply. Only Upcast
// applies to a topic with a [Codec].
type Payloads struct {
	// RefuseUnknown refuses a payload with a field that the type lacks. The event is exhausted at once, with the field in
	// its error. Replay it when the handler knows the new form.
	RefuseUnknown bool
	// Upcast converts an older payload to the current form before it is decoded. It is called for every event, with the
	// value of the header named by VersionHeader, or "" if the event lacks it. The header's name is case-insensitive.
	Upcast        func(version string, payload []byte) ([]byte, error)
	VersionHeader string
}

// decode unmarshals payload by the rules in p, which may be nil.
func (p *Payloads) decode(e *Event, payload []byte, into any) error {
	payload, err := p.upcast(e, payload)
	if err != nil {
		return err
	}
	if p == nil || !p.RefuseUnknown {
		return jsonfields.Unmarshal(payload, into)
	}
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil {
		return err
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the JSON value")
	}
	return jsonfields.Check(reflect.TypeOf(into).Elem(), payload)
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
