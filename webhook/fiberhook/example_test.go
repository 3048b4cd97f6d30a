package fiberhook_test

import (
	"fmt"
	"log"
	"net/http/httptest"
	"strings"

	"github.com/gofiber/fiber/v2"

	"jetmesh/webhook"
	"jetmesh/webhook/fiberhook"
)

// A request without a signature does not come through.
func Example() {
	app := fiber.New()
	app.Post("/hooks", fiberhook.Verify(webhook.Verifier{Secrets: []string{"of both sides, and of nobody else"}}), func(c *fiber.Ctx) error {
		fmt.Printf("%s: %s\n", c.Get("Webhook-Event-Type"), c.Body())
		return nil
	})
	answer, err := app.Test(httptest.NewRequest("POST", "/hooks", strings.NewReader(`{"total":12}`)), -1) // no timeout
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(answer.Status)
	// Output: 401 Unauthorized
}
