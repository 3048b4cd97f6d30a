package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"

	"github.com/gofiber/fiber/v2"
)

//go:embed dist
var dist embed.FS

// contentSecurityPolicy allows only the console's own script, styles and server.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// pages lists the first path segment of each page. The script does the routing. Notifications link to /outbox.
var pages = []string{"failures", "events", "map", "topics", "published", "scheduled", "dead-letters", "commands", "sagas", "flows", "subscriptions", "webhooks", "jobs", "audit", "notifications", "doctor", "find", "outbox"}

// pageHTML is the HTML of every page. Its asset URLs are relative, so that a proxy can serve the console under any
// prefix.
const pageHTML = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1, viewport-fit=cover">
<title>jetmesh</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="%[1]sconsole.css">
<script type="module" src="%[1]sconsole.js"></script>
<noscript>The console needs JavaScript. The same can be done with the command jetmesh.</noscript>
`

// Mount adds the console's routes to app. The handler before runs first on each request, and may reject it.
func Mount(app *fiber.App, before fiber.Handler) {
	show := func(c *fiber.Ctx) error {
		c.Set(fiber.HeaderContentSecurityPolicy, contentSecurityPolicy)
		c.Set(fiber.HeaderContentType, fiber.MIMETextHTMLCharsetUTF8)
		root := strings.Repeat("../", strings.Count(strings.Trim(c.Path(), "/"), "/"))
		return c.SendString(fmt.Sprintf(pageHTML, root))
	}
	app.Get("/", before, show)
	for _, name := range pages {
		app.Get("/"+name, before, show)
		app.Get("/"+name+"/:id", before, show)
	}
	app.Get("/docs/*", before, serveManual)
	app.Get("/console.js", before, serveAsset(script, "text/javascript; charset=utf-8"))
	app.Get("/console.css", before, serveAsset(style, "text/css; charset=utf-8"))
}

// An asset is a file of the bundle, with its gzipped form and its ETag.
type asset struct {
	data, gzipped []byte
	etag          string
}

func loadAsset(name string) asset {
	data, err := dist.ReadFile("dist/" + name)
	if err != nil {
		panic(err) // unreachable: the file is embedded
	}
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	_, _ = w.Write(data) // writes to a bytes.Buffer cannot fail
	_ = w.Close()
	sum := sha256.Sum256(data)
	return asset{data, packed.Bytes(), `"` + hex.EncodeToString(sum[:8]) + `"`}
}

var (
	script = sync.OnceValue(func() asset { return loadAsset("console.js") })
	style  = sync.OnceValue(func() asset { return loadAsset("console.css") })
)

// serveAsset returns a handler for an asset. Browsers revalidate it on each page load, and get 304 if it is unchanged.
func serveAsset(get func() asset, media string) fiber.Handler {
	return func(c *fiber.Ctx) error {
		a := get()
		c.Set(fiber.HeaderContentType, media)
		c.Set(fiber.HeaderCacheControl, "no-cache")
		c.Set(fiber.HeaderVary, fiber.HeaderAcceptEncoding)
		c.Set(fiber.HeaderETag, a.etag)
		if c.Get(fiber.HeaderIfNoneMatch) == a.etag {
			return c.SendStatus(fiber.StatusNotModified)
		}
		if c.AcceptsEncodings("gzip") == "" {
			return c.Send(a.data)
		}
		c.Set(fiber.HeaderContentEncoding, "gzip")
		return c.Send(a.gzipped)
	}
}
