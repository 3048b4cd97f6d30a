package mesh

import "jetmesh/internal/message/bounds"

// Defaults holds what all parts of a program share. A command executor has those of its mesh. Give the same value to
// saga.Config and outboxtest.Config.
type Defaults struct {
	// Tenant names the header that holds the tenant, such as "tenant"; optional. It is the default of
	// [Subscription].FairBy and of a saga's ContextHeaders.
	Tenant string
}

// Off turns a RetryFor or an AwaitHandler off, since zero means the default.
const Off = bounds.Off
