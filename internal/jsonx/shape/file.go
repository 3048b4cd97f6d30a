package shape

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"jetmesh/internal/jsonx/jsonfields"
)

// Values for the field Unknown of a [Reader] or a [Writer]. Each continues a sentence that begins with the name of the
// reader or writer.
const (
	Raw    = "has a raw handler"
	Upcast = "converts payloads with Upcast"
	Codec  = "uses a codec other than JSON"

	noShape = "has no known shape"
)

// AnyType is the type of a reader that handles all events of its consumer, as mesh.AnyType.
const AnyType = "*"

// A Writer describes the payloads that a service writes for one event type.
type Writer struct {
	Type          string `json:"type"`
	Consumer      string `json:"consumer,omitempty"` // empty for a topic, which may reach any consumer
	AggregateType string `json:"aggregateType,omitempty"`
	ContentType   string `json:"contentType,omitempty"` // set if a codec encodes the payload
	Reply         bool   `json:"reply,omitempty"`       // the payload is the reply to a flow's request of this type
	Unknown       string `json:"unknown,omitempty"`     // why the shape is unknown
	Shape         Shape  `json:"schema,omitzero"`
	// Unexported names a struct in the payload that has only unexported fields.
	Unexported string `json:"-"`
}

// Of returns w with the shape of payloads of type t.
func (w Writer) Of(t reflect.Type) Writer {
	w.Shape = OfWriter(t)
	w.Unexported = jsonfields.Unexported(t)
	return w
}

// A Reader describes the payloads that one handler reads.
type Reader struct {
	Type          string `json:"type"`
	Consumer      string `json:"consumer"` // for a reply, the consumer of the request
	Subscription  string `json:"subscription"`
	Tap           bool   `json:"tap,omitempty"`
	Reply         bool   `json:"reply,omitempty"` // the payload is the reply to a flow's request of this type
	RefuseUnknown bool   `json:"refuseUnknown,omitempty"`
	Ignores       bool   `json:"ignoresPayload,omitempty"` // it never decodes the payload, whatever Shape says
	Late          bool   `json:"lateMayRead,omitempty"`    // with Ignores: but a flow's Late may decode it as Shape
	ContentType   string `json:"contentType,omitempty"`    // set if a codec reads only this content type
	From          string `json:"from,omitempty"`           // a From constant; a file may lack it
	Reset         bool   `json:"reset,omitempty"`          // its consumer has OnReset; not in the hash
	Unknown       string `json:"unknown,omitempty"`        // why the shape is unknown, or not enough for a verdict
	Shape         Shape  `json:"schema,omitzero"`
	// Steps is set for [FlowData], but a file may lack it. The pointer keeps a Reader comparable.
	Steps *[]Step `json:"steps,omitempty"`
	// DataVersion is the Version of the flow's definition, for [FlowData].
	DataVersion int `json:"dataVersion,omitempty"`
}

// OfLate returns the reader that a flow's Late would be, if it decodes the payload.
func (r Reader) OfLate() Reader {
	r.Ignores = false
	r.Late = false
	if r.ContentType != "" {
		r.Unknown = Codec
	}
	return r
}

// WithoutLate returns the reader of a flow that has no Late.
func (r Reader) WithoutLate() Reader {
	if r.Late {
		r.Late = false
		r.ContentType = ""
		r.Shape = OfReader(reflect.TypeFor[struct{}]())
	}
	return r
}

// A Step has the parts of a flow's step by which an open flow finds it in the definition.
type Step struct {
	Name   string   `json:"name"`
	Kind   string   `json:"kind,omitempty"`
	Awaits []string `json:"awaits,omitempty"` // event types
	Twins  []string `json:"twins,omitempty"`  // the other steps of its type, if it has its default name
	// Requests has the types of the requests whose replies it can apply, if its definition has a version.
	Requests []string `json:"requests,omitempty"`
}

// The values of Reader.From, which says where a new reader starts.
const (
	FromWritten = "written" // it gets only the events written for its consumer: it is neither a subscriber nor a tap
	FromNow     = "now"
	FromOldest  = "oldest"
	FromTime    = "time" // the time is left out, because a program may compute it
)

// StartsInThePast reports whether a new reader may get events from before its first start.
func (r Reader) StartsInThePast() bool { return r.From == FromOldest || r.From == FromTime }

// Hash returns 32 hex digits that identify the writer with its shape.
func (w Writer) Hash() string { return hash(w) }

// Hash returns 32 hex digits that identify the reader with its shape and settings.
func (r Reader) Hash() string {
	r.Reset = false
	return hash(r)
}

// Reaches reports whether r handles the events of w. For a reader of [AnyType], it considers only the events that are
// written for the reader's consumer, because it does not know the topics to which that consumer subscribes.
func (w Writer) Reaches(r Reader) bool {
	if r.Type == AnyType {
		return w.Consumer == r.Consumer && !w.Reply
	}
	return w.Type == r.Type && w.Reply == r.Reply && (w.Consumer == "" || w.Consumer == r.Consumer)
}

func (r Reader) unknown() string {
	if r.Shape.IsZero() {
		return cmp.Or(r.Unknown, noShape)
	}
	return r.Unknown
}

// FileVersion is the version of the format of a [File].
const FileVersion = 1

// A File holds the writers and readers of one service. Services keep it in git.
type File struct {
	Version int      `json:"version"`
	Service string   `json:"service"`
	Writers []Writer `json:"writers"`
	Readers []Reader `json:"readers"`
	// Flows has a reader of the type FlowData for each flow definition. Its Unknown is Upcast if the definition
	// has an Upgrade or a Convert.
	Flows []Reader `json:"flows,omitempty"`
}

// NewAggregateType returns the aggregate type with which the file writes the events of an earlier writer, or "" if it
// is the same or unknown.
func (f File) NewAggregateType(old Writer) (changed string) {
	if old.AggregateType == "" {
		return ""
	}
	for _, w := range f.Writers {
		if !w.Reaches(Reader{Type: old.Type, Consumer: old.Consumer, Reply: old.Reply}) {
			continue
		}
		if w.AggregateType == old.AggregateType {
			return ""
		}
		changed = cmp.Or(changed, w.AggregateType)
	}
	return changed
}

// Encode returns the file as indented JSON, in the current version. The order of its entries, and duplicates, do not
// change the result.
func (f File) Encode() []byte {
	f.Version = FileVersion
	f.Writers = sorted(f.Writers, func(w Writer) []string { return []string{w.Type, w.Consumer, fmt.Sprint(w.Reply), w.Hash()} })
	f.Readers = sorted(f.Readers, func(r Reader) []string {
		return []string{r.Type, r.Subscription, r.Consumer, fmt.Sprint(r.Reply), r.Hash()}
	})
	f.Flows = sorted(f.Flows, func(r Reader) []string { return []string{r.Consumer, r.Hash()} })
	data, _ := json.MarshalIndent(f, "", "  ") // a file is plain data
	return append(data, '\n')
}

func sorted[T any](entries []T, key func(T) []string) []T {
	type keyed struct {
		key   []string
		entry T
	}
	var all []keyed
	for _, e := range entries {
		all = append(all, keyed{key(e), e})
	}
	slices.SortFunc(all, func(a, b keyed) int { return slices.Compare(a.key, b.key) })
	list := []T{}
	for _, k := range slices.CompactFunc(all, func(a, b keyed) bool { return slices.Equal(a.key, b.key) }) {
		list = append(list, k.entry)
	}
	return list
}

// ParseFile reads what [File.Encode] returns.
func ParseFile(data []byte) (File, error) {
	var f File
	switch err := json.Unmarshal(data, &f); {
	case f.Version > FileVersion:
		return File{}, fmt.Errorf("the contracts file has version %d, but this program reads version %d: upgrade jetmesh", f.Version, FileVersion)
	case err != nil:
		return File{}, fmt.Errorf("not a contracts file: %w", err)
	case f.Version < 1:
		return File{}, errors.New(`not a contracts file: it has no "version"; write one with contracttest.Check`)
	}
	if len(f.Writers)+len(f.Readers)+len(f.Flows) == 0 {
		return File{}, errors.New("the contracts file has no writers or readers: write it with contracttest.Check")
	}
	for i, w := range f.Writers {
		if w.Type == "" {
			return File{}, fmt.Errorf(`writer %d of the contracts file has no "type"`, i+1)
		}
	}
	for i, r := range f.Readers {
		if r.Type == "" || r.Subscription == "" {
			return File{}, fmt.Errorf(`reader %d of the contracts file needs a "type" and a "subscription"`, i+1)
		}
	}
	return f, nil
}
