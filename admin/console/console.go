// Package console is the web console of the admin API.
//
// It is written in TypeScript, in src; make console builds dist, which the program embeds. A page calls only the server that served
// it.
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

// policy lets a page run its own script and style alone.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// pages are the first segments of their addresses, which the script tells apart. Notifications lead to /outbox.
var pages = []string{"failures", "events", "scheduled", "dead-letters", "commands", "sagas", "subscriptions", "webhooks", "jobs", "audit", "notifications", "doctor", "find", "outbox"}

// page loads the script from the console's root, wherever a proxy serves it.
const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1, viewport-fit=cover">
<title>jetmesh</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="%[1]sconsole.css">
<script type="module" src="%[1]sconsole.js"></script>
<noscript>The console needs JavaScript. The same can be done with the command jetmesh.</noscript>
`

// Mount serves the console. Each answer passes before at first, which may refuse it.
func Mount(app *fiber.App, before fiber.Handler) {
	show := func(c *fiber.Ctx) error {
		c.Set(fiber.HeaderContentSecurityPolicy, policy)
		c.Set(fiber.HeaderContentType, fiber.MIMETextHTMLCharsetUTF8)
		root := strings.Repeat("../", strings.Count(strings.Trim(c.Path(), "/"), "/"))
		return c.SendString(fmt.Sprintf(page, root))
	}
	app.Get("/", before, show)
	for _, name := range pages {
		app.Get("/"+name, before, show)
		app.Get("/"+name+"/:id", before, show)
	}
	app.Get("/docs/*", before, manual)
	app.Get("/console.js", before, file(script, "text/javascript; charset=utf-8"))
	app.Get("/console.css", before, file(style, "text/css; charset=utf-8"))
}

// An asset is a file of dist, also compressed.
type asset struct {
	data, packed []byte
	tag          string
}

func load(name string) asset {
	data, err := dist.ReadFile("dist/" + name)
	if err != nil {
		panic(err) // it was embedded
	}
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	_, _ = w.Write(data) // a buffer takes all
	_ = w.Close()
	sum := sha256.Sum256(data)
	return asset{data, packed.Bytes(), `"` + hex.EncodeToString(sum[:8]) + `"`}
}

var (
	script = sync.OnceValue(func() asset { return load("console.js") })
	style  = sync.OnceValue(func() asset { return load("console.css") })
)

// file is asked for again with each page, and sent only when it has changed.
func file(get func() asset, media string) fiber.Handler {
	return func(c *fiber.Ctx) error {
		a := get()
		c.Set(fiber.HeaderContentType, media)
		c.Set(fiber.HeaderCacheControl, "no-cache")
		c.Set(fiber.HeaderVary, fiber.HeaderAcceptEncoding)
		c.Set(fiber.HeaderETag, a.tag)
		if c.Get(fiber.HeaderIfNoneMatch) == a.tag {
			return c.SendStatus(fiber.StatusNotModified)
		}
		if c.AcceptsEncodings("gzip") == "" {
			return c.Send(a.data)
		}
		c.Set(fiber.HeaderContentEncoding, "gzip")
		return c.Send(a.packed)
	}
}
