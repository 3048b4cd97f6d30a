package admin

import (
	"context"
	"time"

	"github.com/gofiber/fiber/v2"
)

// in is an operation's input, already authorised and validated.
type in[Params, Body any] struct {
	Id     string // Id, Seq and Name stand in the path
	Seq    int64
	Name   string
	Params Params // the query and the headers
	Body   *Body  // never nil
}

type none struct{}

// out is an operation's answer.
type out struct {
	Status         int // default 200
	ETag, Location string
	Cookie         *fiber.Cookie
	Body           any
}

// timeLeft is the time until a request's deadline. An operation that is called without HTTP may have none.
func timeLeft(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return time.Minute
}
