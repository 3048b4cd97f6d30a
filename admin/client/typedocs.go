package client

import "context"

// GetTypeFields returns the fields of an event type, and the subscriptions that read each.
func (c *Client) GetTypeFields(ctx context.Context, p ...GetTypeFieldsParams) (TypeFields, error) {
	return get[TypeFields](ctx, c, p, "contracts", "fields")
}

// ExportContracts returns the mesh, or one service, as an AsyncAPI 3.0 document.
func (c *Client) ExportContracts(ctx context.Context, r ContractExportRequest) (AsyncAPI, error) {
	return post[AsyncAPI](ctx, c, r, nil, "contracts", "asyncapi")
}
