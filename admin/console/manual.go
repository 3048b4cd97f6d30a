package console

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"html/template"
	"io/fs"
	"net/url"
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

// A manual is the documentation, ready to be served.
type manual struct {
	files     map[string]asset  // by their paths below /docs/
	redirects map[string]string // from a former page to a relative address
}

// servedManual is built at the first request, so that programs whose manual nobody reads do not pay for it.
var servedManual = sync.OnceValues(func() (*manual, error) { return newManual(docs.Files, movedText) })

// newManual renders all pages of a folder. The moves have the form of moved.txt.
func newManual(folder fs.FS, moveLines string) (*manual, error) {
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
	m := &manual{redirects: map[string]string{}, files: map[string]asset{
		"manual.js":   loadAsset("manual.js"),
		"manual.css":  loadAsset("manual.css"),
		"search.json": newAsset(".json", index),
	}}

	moves := parseMoves(moveLines, pages)
	for former, current := range moves.homes {
		m.redirects[former] = rootOf(former) + current + "?from=" + url.QueryEscape(former)
	}
	parts := partsOf(pages)
	for name, p := range pages {
		var out bytes.Buffer
		view := pageView{page: p, Root: rootOf(name), Parts: parts, Notices: moves.noticesOn(name)}
		if err := layout.Execute(&out, view); err != nil {
			return nil, err
		}
		m.files[name] = newAsset(".html", out.Bytes())
	}
	return m, nil
}

// A pageView holds the data of manual.html.
type pageView struct {
	*page
	Root    string
	Parts   []part
	Notices []notice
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
	if to, ok := m.redirects[name]; ok {
		return c.Redirect(to, fiber.StatusTemporaryRedirect) // temporary, since a rollback undoes the move
	}
	file, ok := m.files[name]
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
