package client

import (
	"context"
	"net/http"
)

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

// GetContractEvidence returns what the server's outbox knows for a check.
func (c *Client) GetContractEvidence(ctx context.Context) (ContractEvidence, error) {
	return get[ContractEvidence](ctx, c, nil, "contracts", "evidence")
}

// PushContracts stores the contracts file of a deployed service, in the outbox that it writes to.
func (c *Client) PushContracts(ctx context.Context, service string, r ContractPush, p ...PushContractsParams) (ContractService, error) {
	return call[ContractService](ctx, c, http.MethodPut, r, p, []string{"contracts", "services", service})
}

// RemoveContracts removes the contracts file of a service.
func (c *Client) RemoveContracts(ctx context.Context, service string, p ...RemoveContractsParams) (ContractService, error) {
	return call[ContractService](ctx, c, http.MethodDelete, nil, p, []string{"contracts", "services", service})
}
