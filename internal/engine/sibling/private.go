package sibling

// A public package stores here, when it is initialised, a value whose methods reach its unexported parts. So its own
// API needs no name for them. The packages in the comments give the values their types, and describe the methods.
var (
	Mesh   any // internal/private/meshaccess
	Outbox any // internal/private/outboxaccess
	Notify any // admin/internal/notifyaccess
	Admin  any // cmd/jetmesh/internal/direct
)
