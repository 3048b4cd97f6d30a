package peers

import (
	"context"

	"jetmesh/admin/client"
)

// Peers reaches the outboxes of a mesh. Its methods are safe for concurrent use.
type Peers struct{}

// Name returns the name of this server's outbox.
func (p *Peers) Name() string { return "" }

// List returns the mesh's outboxes by name, this server's among them.
func (p *Peers) List(ctx context.Context) ([]client.OutboxInfo, error) { return nil, nil }

// Find returns the outbox with a name or id.
func (p *Peers) Find(ctx context.Context, outbox string) (client.OutboxInfo, error) {
	return client.OutboxInfo{}, nil
}

// Forget removes an outbox from the directory.
func (p *Peers) Forget(ctx context.Context, source string) error { return nil }

// Call runs a request in the outbox with a name or id, as the caller in ctx.
func (p *Peers) Call(ctx context.Context, outbox string, r Request) (Answer, error) {
	return Answer{}, nil
}

// CallAll runs a request in all outboxes side by side, as the caller in ctx.
func (p *Peers) CallAll(ctx context.Context, r Request) ([]Answer, error) { return nil, nil }
