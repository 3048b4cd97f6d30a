package console

import (
	"bytes"
	_ "embed"
	"fmt"
	"html"
	"path"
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
<link rel="stylesheet" href="%[2]smanual.css">
<nav><a href="%[2]s../">Console</a> · <a href="%[2]sREADME.md">Manual</a> · <a href="%[2]soperating/runbook.md">Runbook</a></nav>
<main>%[3]s</main>
`

// rootOf returns the relative path from a page to the manual's folder. Addresses are relative for a console below a prefix.
func rootOf(page string) string { return strings.Repeat("../", strings.Count(page, "/")) }

// unlinkSource removes a page's links to files of the repository, which the server does not have.
func unlinkSource(page, content string) string {
	link := regexp.MustCompile(`(?s)<a href="` + regexp.QuoteMeta(rootOf(page)+"../") + `([^"]*)">(.*?)</a>`)
	return link.ReplaceAllString(content, `<span title="$1 in the source">$2</span>`)
}

// serveManual serves the documentation under the same paths as in the repository, so that links from alerts and from
// jetmesh doctor work in both places.
func serveManual(c *fiber.Ctx) error {
	name := c.Params("*")
	if name == "manual.css" {
		return c.Type("css", "utf-8").Send(manualStyle)
	}
	if page, ok := moved[name]; ok {
		return c.Redirect(rootOf(name)+page, fiber.StatusTemporaryRedirect) // temporary, since a rollback undoes the move
	}
	text, err := docs.Files.ReadFile(name)
	if err != nil {
		return fiber.ErrNotFound
	}
	if strings.HasPrefix(name, "pictures/") {
		return c.Type(path.Ext(name)).Send(text)
	}
	var body bytes.Buffer
	markdown := goldmark.New(goldmark.WithExtensions(extension.Table), goldmark.WithParserOptions(parser.WithAutoHeadingID()))
	if err := markdown.Convert(text, &body); err != nil {
		return err
	}
	title, _, _ := strings.Cut(strings.TrimPrefix(string(text), "# "), "\n")
	content := addFormerAnchors(name, unlinkSource(name, body.String()))
	c.Set(fiber.HeaderContentSecurityPolicy, manualPolicy)
	return c.Type("html", "utf-8").SendString(fmt.Sprintf(manualPage, html.EscapeString(title), rootOf(name), content))
}
