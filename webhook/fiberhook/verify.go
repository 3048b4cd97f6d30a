package fiberhook

import (
	"github.com/gofiber/fiber/v2"

	"jetmesh/webhook"
)

// Verify returns middleware that passes on only the requests that v accepts. It rejects the others with a [fiber.Error]
// whose code comes from [webhook.Status]. The application's BodyLimit bounds the body; v.MaxBody is ignored.
func Verify(v webhook.Verifier) fiber.Handler {
	return func(c *fiber.Ctx) error {
		header := func(name string) string { return c.Get(name) }
		if err := v.VerifyMessage(c.Method(), string(c.Request().Header.RequestURI()), header, c.BodyRaw()); err != nil {
			return fiber.NewError(webhook.Status(err), err.Error())
		}
		return c.Next()
	}
}
