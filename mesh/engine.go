package mesh

import "jetmesh/internal/engine/sibling"

// An engine has the steps that relays, command executors, webhooks and the admin API take on a mesh. Its methods stand in the
// files of their subjects.
type engine struct{ *Mesh }

// Engine is for the other packages of this module: no program can name its argument.
func (m *Mesh) Engine(sibling.Key) engine { return engine{m} }
