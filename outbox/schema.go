package outbox

import "jetmesh/internal/outbox/store"

// A Schema is the Postgres schema that holds an outbox. Its methods migrate and read that outbox. For writers and
// handlers, see [Client.WithSchema].
type Schema string

// DefaultSchema is the schema of a new [Client], and of the package-level functions.
const DefaultSchema Schema = "mesh"

// Check returns an error unless s is a valid schema name: 1 to 48 of a-z, 0-9 and _, not starting with a digit or pg_.
func (s Schema) Check() error { return store.Schema(s).Check() }

// SQL replaces each {{schema}} in a statement with the quoted schema name. Call [Schema.Check] first.
func (s Schema) SQL(statement string) string { return store.Schema(s).SQL(statement) }
