package console

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"sync"

	"github.com/gofiber/fiber/v2"
)

// contentSecurityPolicy allows only the console's own script, styles and server.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// addSlash leads from /ops to /ops/, which the relative URLs need. Only the browser can tell the two apart, because a proxy
// forwards both as /. The script is inline, since no file would be found.
const addSlash = `if (!location.pathname.endsWith('/')) location.pathname += '/'`

// rootPolicy also allows addSlash.
var rootPolicy = func() string {
	sum := sha256.Sum256([]byte(addSlash))
	return contentSecurityPolicy + "; script-src-elem 'self' 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}()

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
%[2]s<link rel="stylesheet" href="%[1]sconsole.css">
<script type="module" src="%[1]sconsole.js"></script>
<noscript>The console needs JavaScript. The same can be done with the command jetmesh.</noscript>
`

// Mount adds the console's routes to app. The handler before runs first on each request, and may reject it.
func Mount(app *fiber.App, before fiber.Handler) {
	show := func(c *fiber.Ctx) error {
		policy, inline := contentSecurityPolicy, ""
		if c.Path() == "/" {
			policy = rootPolicy
			inline = "<script>" + addSlash + "</script>\n"
		}
		c.Set(fiber.HeaderContentSecurityPolicy, policy)
		c.Set(fiber.HeaderContentType, fiber.MIMETextHTMLCharsetUTF8)
		root := strings.Repeat("../", strings.Count(strings.Trim(c.Path(), "/"), "/"))
		return c.SendString(fmt.Sprintf(pageHTML, root, inline))
	}
	app.Get("/", before, show)
	for _, name := range pages {
		app.Get("/"+name, before, show)
		app.Get("/"+name+"/:id", before, show)
	}
	app.Get("/docs", before, serveManual)
	app.Get("/docs/*", before, serveManual)
	app.Get("/console.js", before, func(c *fiber.Ctx) error { return script().serve(c) })
	app.Get("/console.css", before, func(c *fiber.Ctx) error { return style().serve(c) })
}

var (
	script = sync.OnceValue(func() asset { return loadAsset("console.js") })
	style  = sync.OnceValue(func() asset { return loadAsset("console.css") })
)
