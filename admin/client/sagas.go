package client

import (
	"context"
	"iter"
)

const sagasPath = "sagas"

// ListSagas returns a page of sagas, newest first.
func (c *Client) ListSagas(ctx context.Context, p ...ListSagasParams) (SagaPage, error) {
	return get[SagaPage](ctx, c, p, sagasPath)
}

// Sagas iterates over all pages of [Client.ListSagas]. Limit sets the page size.
func (c *Client) Sagas(ctx context.Context, p ...ListSagasParams) iter.Seq2[Saga, error] {
	return pages[Saga](ctx, c, p, sagasPath)
}

// GetSaga returns a saga with its steps.
func (c *Client) GetSaga(ctx context.Context, id string) (SagaDetail, error) {
	return get[SagaDetail](ctx, c, nil, sagasPath, id)
}

// ReplaySaga retries the compensation of a dead or waiting saga now.
func (c *Client) ReplaySaga(ctx context.Context, id string, a Action, p ...ReplaySagaParams) (SagaDetail, error) {
	return post[SagaDetail](ctx, c, a, p, sagasPath, id, "replay")
}

// SkipSagaStep marks a step as needing no compensation. If no other step is left to undo, the saga becomes compensated.
func (c *Client) SkipSagaStep(ctx context.Context, id string, s SagaSkipStep, p ...SkipSagaStepParams) (SagaDetail, error) {
	return post[SagaDetail](ctx, c, s, p, sagasPath, id, "skip-step")
}
