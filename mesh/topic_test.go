package mesh_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"jetmesh/mesh"
)

type sealedAmount struct{ cents int }

// emptyMessage is like a protobuf message without fields.
type emptyMessage struct{ cache int }

func (m *emptyMessage) ProtoReflect() int { return m.cache }

func payloadError[T any](data T) error { return mesh.Topic[T]{Type: "paid"}.New("1", data).PayloadErr }

func TestPayloadThatWouldLoseAStructIsRefused(t *testing.T) {
	for name, err := range map[string]error{
		"itself":     payloadError(sealedAmount{cents: 1}),
		"a pointer":  payloadError(&sealedAmount{cents: 1}),
		"as any":     payloadError[any](sealedAmount{cents: 1}),
		"in a field": payloadError(struct{ Total sealedAmount }{}),
		"in a map":   payloadError(map[string]any{"total": &sealedAmount{}}),
		"in a list":  payloadError([]sealedAmount{{}}),
	} {
		if err == nil || !strings.Contains(err.Error(), "sealedAmount has no exported field") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestPayloadThatLosesNothingIsAccepted(t *testing.T) {
	type optional struct {
		Total *sealedAmount
		Tags  map[string]string
	}
	type guarded struct {
		sync.Mutex
		Tags   map[string]string
		Hidden sealedAmount `json:"-"`
	}
	for name, err := range map[string]error{
		"no fields":                      payloadError(struct{}{}),
		"nil":                            payloadError[any](nil),
		"an empty map":                   payloadError(map[string]time.Time{}),
		"a nil pointer":                  payloadError(optional{}),
		"a nil pointer and an empty map": payloadError(optional{Tags: map[string]string{}}),
		"a lock and a hidden field":      payloadError(&guarded{Tags: map[string]string{}}),
		"an empty protobuf message":      payloadError(&emptyMessage{}),
	} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
