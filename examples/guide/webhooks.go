package guide

import (
	"net/http"

	"jetmesh/mesh"
	"jetmesh/webhook"
)

func PlacedFor(tenant string, o Order) mesh.Event {
	e := OrderPlaced.New(o.ID, o)
	e.Headers = map[string]string{"tenant": tenant}
	return e
}

func Receiver(secret string, store func(id string, body []byte) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := webhook.Verify(r, secret)
		if err != nil {
			http.Error(w, err.Error(), webhook.Status(err))
			return
		}
		if err := store(r.Header.Get(webhook.HeaderEventID), body); err != nil {
			http.Error(w, "try again later", http.StatusInternalServerError)
		}
	}
}
