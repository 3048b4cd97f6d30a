package console

import (
	"bytes"
	_ "embed"
	"fmt"
	"html"
	"regexp"
	"strings"

	"github.com/gofiber/fiber/v2"
	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"

	"jetmesh/docs"
)

//go:embed manual.css
var manualStyle []byte

const manualPolicy = "default-src 'none'; style-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

const manualPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>%s · jetmesh</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="manual.css">
<nav><a href="../">Console</a> · <a href="README.md">Manual</a> · <a href="runbook.md">Runbook</a></nav>
<main>%s</main>
`

// sourceLink matches links to files of the repository, which the server does not have.
var sourceLink = regexp.MustCompile(`(?s)<a href="\.\./([^"]*)">(.*?)</a>`)

// serveManual serves the documentation under the same paths as in the repository, so that links from alerts and from
// jetmesh doctor work in both places.
func serveManual(c *fiber.Ctx) error {
	name := c.Params("*")
	if name == "manual.css" {
		return c.Type("css", "utf-8").Send(manualStyle)
	}
	if page, moved := movedPages[name]; moved {
		// The address is relative, for a console below a prefix, and temporary, since a rollback undoes the move.
		return c.Redirect(page, fiber.StatusTemporaryRedirect)
	}
	text, err := docs.Files.ReadFile(name)
	if err != nil {
		return fiber.ErrNotFound
	}
	if strings.HasSuffix(name, ".png") {
		return c.Type("png").Send(text)
	}
	var body bytes.Buffer
	markdown := goldmark.New(goldmark.WithExtensions(extension.Table), goldmark.WithParserOptions(parser.WithAutoHeadingID()))
	if err := markdown.Convert(text, &body); err != nil {
		return err
	}
	title, _, _ := strings.Cut(strings.TrimPrefix(string(text), "# "), "\n")
	content := sourceLink.ReplaceAllString(body.String(), `<span title="$1 in the source">$2</span>`)
	content = addFormerAnchors(name, content)
	c.Set(fiber.HeaderContentSecurityPolicy, manualPolicy)
	return c.Type("html", "utf-8").SendString(fmt.Sprintf(manualPage, html.EscapeString(title), content))
}
