package server

import (
	"context"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/internal/problem"
)

// Decoding and storing a body copies it several times, so large bodies share a memory budget of bodyBudget bytes. Small
// bodies, such as those of an operator's actions, never wait for it.
const (
	bodyBudget = 8 << 20
	smallBody  = 16 << 10
)

// reserve waits until the budget has room for the request's body. [exchange.release] frees that room.
func (x *exchange) reserve(ctx context.Context) *problem.Problem {
	if len(x.body) <= smallBody {
		return nil
	}
	size := int64(min(len(x.body), bodyBudget))
	if x.s.bodies.Acquire(ctx, size) != nil {
		return problem.New(429, problem.CodeTooMany, "too many large requests are in progress: wait, and try again").WithHeader(fiber.HeaderRetryAfter, "1")
	}
	x.reserved = size
	return nil
}

func (x *exchange) release() {
	if x.reserved > 0 {
		x.s.bodies.Release(x.reserved)
	}
}
