package console

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"html/template"
	"io/fs"
	"path"
	"strings"
	"sync"

	"github.com/gofiber/fiber/v2"

	"jetmesh/docs"
)

const (
	manualPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
	// picturePolicy lets an SVG picture use its own styles.
	picturePolicy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'"

	contentsPage = "README.md"
)

//go:embed manual.html
var manualLayout string

// A manual is the documentation, ready to be served. It holds the files by their paths below /docs/.
type manual map[string]asset

// servedManual is built at the first request, so that programs whose manual nobody reads do not pay for it.
var servedManual = sync.OnceValues(func() (manual, error) { return newManual(docs.Files) })

// newManual renders all pages of a folder.
func newManual(folder fs.FS) (manual, error) {
	pages, err := readPages(folder)
	if err != nil {
		return nil, err
	}
	layout, err := template.New("page").Parse(manualLayout)
	if err != nil {
		return nil, err
	}
	index, err := json.Marshal(searchEntries(pages))
	if err != nil {
		return nil, err
	}
	m := manual{
		"manual.js":   loadAsset("manual.js"),
		"manual.css":  loadAsset("manual.css"),
		"search.json": newAsset(".json", index),
	}
	parts := partsOf(pages)
	for name, p := range pages {
		var out bytes.Buffer
		view := pageView{page: p, Root: rootOf(name), Parts: parts}
		if err := layout.Execute(&out, view); err != nil {
			return nil, err
		}
		m[name] = newAsset(".html", out.Bytes())
	}
	return m, nil
}

// A pageView holds the data of manual.html.
type pageView struct {
	*page
	Root  string
	Parts []part
}

// rootOf returns the relative path from a page to the manual's folder. Addresses are relative for a console below a prefix.
func rootOf(page string) string { return strings.Repeat("../", strings.Count(page, "/")) }

// serveManual serves the documentation under the same paths as in the repository, so that links from alerts and from
// jetmesh doctor work in both places.
func serveManual(c *fiber.Ctx) error {
	name := c.Params("*")
	switch {
	case name == "" && strings.HasSuffix(c.Path(), "/"):
		return c.Redirect(contentsPage, fiber.StatusTemporaryRedirect)
	case name == "":
		return c.Redirect("docs/"+contentsPage, fiber.StatusTemporaryRedirect)
	case strings.HasPrefix(name, "pictures/"):
		return servePicture(c, name)
	}
	m, err := servedManual()
	if err != nil {
		return err
	}
	file, ok := m[name]
	if !ok {
		return fiber.ErrNotFound
	}
	c.Set(fiber.HeaderContentSecurityPolicy, manualPolicy)
	return file.serve(c)
}

func servePicture(c *fiber.Ctx, name string) error {
	data, err := docs.Files.ReadFile(name)
	if err != nil {
		return fiber.ErrNotFound
	}
	c.Set(fiber.HeaderContentSecurityPolicy, picturePolicy)
	return c.Type(path.Ext(name)).Send(data)
}
