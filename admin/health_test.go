//go:build full

package admin_test

import (
	"io"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v2"
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// awaitReadyz waits until /readyz answers with a status and a text.
func awaitReadyz(t *testing.T, h *admin.Health, status int, text string) {
	t.Helper()
	h.Schema = outbox.DefaultSchema
	h.Gatherer = prometheus.NewRegistry()
	app := fiber.New()
	h.Mount(app)
	last := ""
	meshtest.Await(t, "/readyz to say "+text, func() bool {
		res, err := app.Test(httptest.NewRequest("GET", "/readyz", nil), -1)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if string(body) != last {
			last = string(body)
			t.Log(last)
		}
		return err == nil && res.StatusCode == status && strings.Contains(last, text)
	})
}

func TestNotReadyWhileTheDatabaseIsReadOnly(t *testing.T) {
	t.Parallel()
	h := &admin.Health{DB: pgtest.Pool(t, meshtest.Migrate)}
	pgtest.Alter(t, h.DB, "default_transaction_read_only = on")
	awaitReadyz(t, h, 503, "the database is read-only")
	pgtest.Alter(t, h.DB, "default_transaction_read_only = off")
	awaitReadyz(t, h, 200, "ready")
}
