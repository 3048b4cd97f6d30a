package handler

import (
	"cmp"

	"jetmesh/internal/flows/flowstore"
	"jetmesh/outbox"
)

// Flows returns the store of this outbox's flows.
func (d *Deps) Flows() flowstore.Store {
	return flowstore.Store{DB: d.DB, Schema: cmp.Or(d.Schema, outbox.DefaultSchema)}
}
