package operator

import "jetmesh/internal/outbox/store"

// A Schema is the Postgres schema that holds an outbox. Its methods read and repair that outbox.
type Schema string

// DefaultSchema is outbox.DefaultSchema.
const DefaultSchema = Schema(store.DefaultSchema)

// Check is [store.Schema.Check].
func (s Schema) Check() error { return store.Schema(s).Check() }

// SQL is [store.Schema.SQL].
func (s Schema) SQL(statement string) string { return store.Schema(s).SQL(statement) }
