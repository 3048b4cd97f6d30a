package client

import (
	"context"
	"iter"
)

const sagas = "sagas"

// ListSagas returns a page of sagas, the newest first.
func (c *Client) ListSagas(ctx context.Context, p ...ListSagasParams) (SagaPage, error) {
	return get[SagaPage](ctx, c, p, sagas)
}

// Sagas goes through all pages of [Client.ListSagas]. Limit is the size of a page.
func (c *Client) Sagas(ctx context.Context, p ...ListSagasParams) iter.Seq2[Saga, error] {
	return pages[Saga](ctx, c, p, sagas)
}

// GetSaga returns a saga with its steps.
func (c *Client) GetSaga(ctx context.Context, id string) (SagaDetail, error) {
	return get[SagaDetail](ctx, c, nil, sagas, id)
}

// ReplaySaga retries the compensation of a dead or waiting saga now.
func (c *Client) ReplaySaga(ctx context.Context, id string, a Action, p ...ReplaySagaParams) (SagaDetail, error) {
	return post[SagaDetail](ctx, c, a, p, sagas, id, "replay")
}

// SkipSagaStep says that nothing is to be undone of a step any more. Without another step to undo the saga is compensated.
func (c *Client) SkipSagaStep(ctx context.Context, id string, s SagaSkipStep, p ...SkipSagaStepParams) (SagaDetail, error) {
	return post[SagaDetail](ctx, c, s, p, sagas, id, "skip-step")
}
