package handler

import (
	"context"
	"time"

	"github.com/gofiber/fiber/v2"
)

// In is an operation's input, already authorised and validated.
type In[Params, Body any] struct {
	Id     string // Id, Seq and Name stand in the path
	Seq    int64
	Name   string
	Params Params // the query and the headers
	Body   *Body  // never nil
}

type None struct{}

// Out is an operation's answer.
type Out struct {
	Status         int // default 200
	ETag, Location string
	Cookie         *fiber.Cookie
	Body           any
}

// TimeLeft is the time until a request's deadline. An operation that is called without HTTP may have none.
func TimeLeft(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return time.Minute
}
