//go:build full

package mesh_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/mesh"
)

func TestExtremeEventsMakeTheWholeTripByteForByte(t *testing.T) {
	t.Parallel()
	e := startWith(t, natsd.Config{}, small)
	h, fn := script()
	var subs []mesh.Subscription
	for _, consumer := range []string{"orders", strings.Repeat("c", 64)} {
		subs = append(subs, mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), fn))
	}
	e.handle(subs...)
	for name, want := range extremes(int(e.js.Conn().MaxPayload())) {
		if err := errors.Join(want.Validate(), want.CheckSize(int(e.js.Conn().MaxPayload())), want.CheckWire(int(e.js.Conn().MaxPayload()))); err != nil {
			t.Errorf("%s: got %v, want a valid event", name, err)
		}
		e.publish(want)
		got := receive(t, name, h.calls)
		if want.ContentType == "" {
			want.ContentType = mesh.DefaultContentType
		}
		if !bytes.Equal(got.Data, want.Payload) || !bytes.Equal(got.Payload, want.Payload) {
			t.Errorf("%s: another payload", name)
		}
		// The payloads are compared above: cmp takes seconds for a megabyte.
		got.Payload = nil
		want.Payload = nil
		if diff := cmp.Diff(want, got.Event); diff != "" {
			t.Errorf("%s: %.2000s", name, diff)
		}
		if o := e.awaitOutcome(want.ID, 1); !o.Succeeded() {
			t.Errorf("%s: outcome %+v", name, o)
		}
	}
}
