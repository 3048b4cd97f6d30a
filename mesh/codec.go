package mesh

import (
	"cmp"
	"errors"
	"fmt"
	"mime"
	"reflect"
	"strings"
)

// A Codec encodes and decodes the payloads of a [Topic] that are not JSON. Make one with [NewCodec]. One codec serves
// any number of topics.
type Codec struct {
	contentType string
	takes       reflect.Type // the parameter type of the two functions
	marshal     func(any) ([]byte, error)
	unmarshal   func([]byte, any) error
	err         error // from invalid arguments; reported wherever the codec is used
}

// NewCodec makes a codec from a content type and a library's two functions, which must be safe for concurrent use:
//
//	var Protobuf = mesh.NewCodec("application/protobuf", proto.Marshal, proto.Unmarshal)
//	var OrderPlaced = mesh.Topic[*shopv1.Order]{Type: "order.placed", AggregateType: "order", Codec: Protobuf}
//
// Both functions get a non-nil pointer: the topic's T if that is a pointer type, and otherwise *T. The pointer must be
// assignable to M. Invalid arguments are reported by the write of an event, and when a service starts.
//
// An event with another content type is not decoded, and is exhausted at once. Case and parameters, such as a
// charset, are ignored in that comparison.
//
// An error of unmarshal exhausts the event too. If it may pass, like a key store's timeout, wrap it in [RetryAfter] or
// [Postpone].
//
// A repeated idempotency key is compared by the payload's bytes, so prefer a marshal function that is deterministic.
func NewCodec[M any](contentType string, marshal func(M) ([]byte, error), unmarshal func([]byte, M) error) *Codec {
	c := &Codec{
		contentType: contentType, takes: reflect.TypeFor[M](),
		marshal:   func(v any) ([]byte, error) { return marshal(v.(M)) },
		unmarshal: func(payload []byte, v any) error { return unmarshal(payload, v.(M)) },
	}
	switch media, _, err := mime.ParseMediaType(contentType); {
	case err != nil || !strings.Contains(media, "/"):
		c.err = fmt.Errorf("has the content type %.60q: give it a media type, such as application/protobuf", contentType)
	case marshal == nil || unmarshal == nil:
		c.err = errors.New("has a nil function: give it both marshal and unmarshal")
	}
	return c
}

// Raw is the codec of a payload that stays a []byte. It reads every content type. It writes application/octet-stream,
// unless you set the event's ContentType. A handler must not change the bytes, because a dead letter is built from them.
var Raw = NewCodec("application/octet-stream",
	func(data *[]byte) ([]byte, error) { return *data, nil },
	func(payload []byte, into *[]byte) error { *into = payload; return nil })

// ContentType returns the content type of the payloads that the codec writes.
func (c *Codec) ContentType() string { return c.contentType }

// checkCodec returns an error if the topic's codec is invalid or cannot take a T.
func (t Topic[T]) checkCodec() error {
	c := t.Codec
	if c == nil {
		return nil
	}
	pointer := reflect.TypeFor[T]()
	if pointer.Kind() != reflect.Pointer {
		pointer = reflect.PointerTo(pointer)
	}
	err := c.err
	switch {
	case c.takes == nil:
		err = errors.New("is empty: make it with mesh.NewCodec")
	case c == Raw && reflect.TypeFor[T]() != reflect.TypeFor[[]byte]():
		err = fmt.Errorf("is mesh.Raw, which takes []byte, not %v: change the payload type or the codec", reflect.TypeFor[T]())
	case err == nil && pointer != c.takes && (c.takes.Kind() != reflect.Interface || !pointer.Implements(c.takes)):
		err = fmt.Errorf("takes %v, not %v: change the topic's payload type or its codec", c.takes, pointer)
	}
	if err != nil {
		return &FieldError{Field: "codec", Reason: fmt.Sprintf("of topic %s %v", t.Type, err)}
	}
	return nil
}

// encode marshals *data if that is a pointer, and otherwise data.
func (c *Codec) encode(data any) ([]byte, error) {
	if v := reflect.ValueOf(data).Elem(); v.Kind() == reflect.Pointer {
		if v.IsNil() {
			return nil, fmt.Errorf("data is a nil %v", v.Type())
		}
		data = v.Interface()
	}
	payload, err := c.marshal(data)
	if payload == nil { // an empty message is a payload, whereas nil means that the payload was not read
		payload = []byte{}
	}
	return payload, err
}

// decode unmarshals into a new value if *into is a pointer, and otherwise into *into.
func (c *Codec) decode(payload []byte, into any) error {
	if v := reflect.ValueOf(into).Elem(); v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		into = v.Interface()
	}
	return c.unmarshal(payload, into)
}

// checkContentType returns an error unless the codec reads payloads of the content type. A nil c reads JSON.
func (c *Codec) checkContentType(contentType string) error {
	contentType = cmp.Or(contentType, DefaultContentType)
	switch media := mediaType(contentType); {
	case c == Raw:
	case c == nil && media != DefaultContentType && !strings.HasSuffix(media, "+json"):
		return fmt.Errorf("the event's content type is %s, but the handler reads %s: use a topic with the writer's Codec",
			contentType, DefaultContentType)
	case c != nil && media != mediaType(c.contentType):
		return fmt.Errorf("the event's content type is %s, but the topic's codec reads %s: use the writer's Codec",
			contentType, c.contentType)
	}
	return nil
}

func mediaType(contentType string) string {
	media, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(media))
}
