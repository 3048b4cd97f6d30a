package client

import "context"

// GetContracts returns the readers of each event type, with the shapes that they read.
func (c *Client) GetContracts(ctx context.Context) (Contracts, error) {
	return get[Contracts](ctx, c, nil, "contracts")
}

// CheckContracts checks a service's contracts file against the mesh's readers and stored payloads. A break is a
// verdict, not an error.
func (c *Client) CheckContracts(ctx context.Context, r ContractCheckRequest) (ContractCheck, error) {
	return post[ContractCheck](ctx, c, r, nil, "contracts", "check")
}

// TryContracts tries all readers of a contracts file on stored payloads of one outbox.
func (c *Client) TryContracts(ctx context.Context, r ContractTrialRequest) (ContractTrial, error) {
	return post[ContractTrial](ctx, c, r, nil, "contracts", "try")
}
