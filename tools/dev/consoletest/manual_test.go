//go:build full

package consoletest

import (
	"io"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/gofiber/fiber/v2"

	"jetmesh/admin/console"
)

func TestConsoleServesTheRunbookThatItLinksTo(t *testing.T) {
	t.Parallel()
	app := fiber.New()
	console.Mount(app, (*fiber.Ctx).Next)
	get := func(path string, status int, media string) string {
		t.Helper()
		res, err := app.Test(httptest.NewRequest("GET", path, nil), -1)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if got := res.Header.Get("Content-Type"); err != nil || res.StatusCode != status || !strings.HasPrefix(got, media) {
			t.Errorf("%s: got status %d, type %s, error %v; want %d, %s", path, res.StatusCode, got, err, status, media)
		}
		return string(body)
	}
	get("/docs/manual.css", 200, "text/css")
	get("/docs/pictures/overview.png", 200, "image/png")
	get("/docs/pictures/cost.svg", 200, "image/svg+xml")
	get("/docs/missing.md", 404, "")
	page := get("/docs/operating/runbook.md", 200, "text/html")
	if !strings.Contains(page, "<table>") || strings.Contains(page, `href="../../examples`) {
		t.Error("the runbook lacks its tables, or links to source files")
	}
	for _, link := range []string{`href="../manual.css"`, `href="../../">Console`, `href="../reference/logs.md"`} {
		if !strings.Contains(page, link) {
			t.Errorf("the runbook lacks %s", link)
		}
	}
	source, err := os.ReadFile(consoleDir + "/src/runbook.ts")
	links := regexp.MustCompile(`runbook\.md#([a-z-]+)`).FindAllStringSubmatch(string(source), -1)
	if len(links) == 0 {
		t.Fatalf("the console has no links to the runbook: %v", err)
	}
	for _, link := range links {
		if !strings.Contains(page, `id="`+link[1]+`"`) {
			t.Errorf("the runbook has no section %s", link[1])
		}
	}
}
