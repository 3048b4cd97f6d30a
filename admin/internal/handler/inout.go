package handler

import (
	"context"
	"time"

	"github.com/gofiber/fiber/v2"
)

// In is a handler's input, already authorized and validated.
type In[Params, Body any] struct {
	Id     string // Id, Seq and Name are path parameters
	Seq    int64
	Name   string
	Params Params // query parameters and headers
	Body   *Body  // never nil
}

// None is the Params or Body of an operation that has none.
type None struct{}

// Out is a handler's response.
type Out struct {
	Status         int // default 200
	ETag, Location string
	Cookie         *fiber.Cookie
	Body           any
	Incomplete     bool // an outbox has not done its part of the action, so a repeat must ask it again
	Moved          Move // for the audit log
}

// A Move is the change of a scheduled event's time.
type Move struct{ From, To time.Time }

// TimeLeft returns the time until a request's deadline. It returns a minute if there is none.
func TimeLeft(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return time.Minute
}
