package guide

import (
	"context"
	"testing"

	"jetmesh/mesh"
)

func TestAddedFieldsAreOptional(t *testing.T) {
	s := newShop(t)
	s.Handle(mesh.Handle(mesh.Route[Quote]{Consumer: "books", Type: "quote.made"}, func(_ context.Context, d mesh.Delivery[Quote]) error {
		if d.Data != (Quote{Cents: 4200}) {
			t.Errorf("got %+v", d.Data)
		}
		return nil
	}))
	older := s.Write(mesh.Event{Consumer: "books", Type: "quote.made", Payload: []byte(`{"cents":4200}`)})
	renamed := s.Write(mesh.Event{Consumer: "books", Type: "quote.made", Payload: []byte(`{"amount":4200}`)})
	s.Settle()
	s.RequireHandled(older)
	s.RequireExhausted(renamed, `"cents" is missing`)
}
