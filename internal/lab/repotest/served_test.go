package repotest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v2"

	"jetmesh/internal/console"
)

func TestConsoleServesEveryPage(t *testing.T) {
	t.Parallel()
	app := fiber.New()
	console.Mount(app, (*fiber.Ctx).Next)
	walk(t, ".md", func(path, _ string) {
		name, ok := strings.CutPrefix(path, "../../../docs/")
		if !ok {
			return
		}
		res, err := app.Test(httptest.NewRequest(http.MethodGet, "/docs/"+name, nil), -1)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if res.StatusCode != http.StatusOK {
			t.Errorf("%s: got status %d. Add its folder to docs/docs.go", name, res.StatusCode)
		}
	})
}
